//! Solutions of the labs that are unlike the reference. They test the scenarios: each solution
//! must pass as it is, and fail with a harmful [`Mistake`].

pub mod harmless;
mod joined_reads;
pub mod lab3;
pub mod lab3_single;
pub mod lab4a;
pub mod lab4b;
pub mod mistake;
pub mod moves;
pub mod rsm;
pub mod trial;

use lab::Catalogue;
use mistake::Mistake;

/// A solution of a lab.
#[derive(Clone, Copy, Debug)]
pub struct Design {
    /// The name on the command line.
    pub name: &'static str,
    /// The name of the lab's skeleton.
    pub lab: &'static str,
    /// Returns the lab's scenarios for this solution.
    pub catalogue: fn() -> Catalogue,
    /// The mistakes that these scenarios must catch.
    pub mistakes: &'static [Mistake],
}

/// All solutions.
pub const DESIGNS: &[Design] = &[
    Design { name: "lab3", lab: "lab3", catalogue: lab3::catalogue, mistakes: lab3::mistakes::ALL },
    Design {
        name: "lab4a",
        lab: "lab4a",
        catalogue: lab4a::catalogue,
        mistakes: lab4a::mistakes::ALL,
    },
    Design {
        name: "lab4b",
        lab: "lab4b",
        catalogue: lab4b::catalogue::<false>,
        mistakes: lab4b::mistakes::ALL,
    },
    Design { name: "rsm", lab: "rsm", catalogue: rsm::catalogue, mistakes: rsm::mistakes::ALL },
    Design {
        name: "moves",
        lab: "moves",
        catalogue: moves::catalogue,
        mistakes: moves::mistakes::ALL,
    },
    Design {
        name: "lab3_single",
        lab: "lab3",
        catalogue: lab3_single::catalogue::<lab3_single::Plain>,
        mistakes: lab3_single::mistakes::ALL,
    },
    Design {
        name: "lab3_forward",
        lab: "lab3",
        catalogue: lab3_single::catalogue::<lab3_single::Forward>,
        mistakes: lab3_single::mistakes::OF_FORWARD,
    },
    Design {
        name: "lab3_register",
        lab: "lab3",
        catalogue: lab3_single::catalogue::<lab3_single::Register>,
        mistakes: &[],
    },
    Design {
        name: "lab3_random",
        lab: "lab3",
        catalogue: lab3_single::catalogue::<lab3_single::Random>,
        mistakes: &[],
    },
    Design {
        name: "lab3_cache",
        lab: "lab3",
        catalogue: lab3_single::catalogue::<lab3_single::Cache>,
        mistakes: lab3_single::cache_mistakes::ALL,
    },
    Design {
        name: "lab4b_push",
        lab: "lab4b",
        catalogue: lab4b::catalogue::<true>,
        mistakes: lab4b::push_mistakes::ALL,
    },
    Design {
        name: "lab4b_parcels",
        lab: "lab4b",
        catalogue: lab4b::parcels::catalogue,
        mistakes: lab4b::parcels::mistakes::ALL,
    },
];
