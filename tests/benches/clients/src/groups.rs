//! Starts a store with several groups, and moves its keys.

use crate::cluster::{Cluster, Service};
use crate::{Result, run};

/// How database 0 is placed.
#[derive(Clone, Copy, PartialEq)]
pub enum Layout {
    Split,
    Whole,
}

/// Starts `count` groups of `size` servers. A single group remains a lone cluster.
pub fn start(kvraft: &str, count: u16, size: u16, layout: Layout) -> Result<Vec<Cluster>> {
    let layout = match layout {
        Layout::Split => "--split",
        Layout::Whole => "--whole",
    };
    let mut groups = Vec::new();
    for index in 0..count {
        let mut group = Cluster::start(Service::Store { kvraft }, 7001 + 100 * index, size)?;
        group.is_group = count > 1;
        groups.push(group);
    }
    let store = groups[0].addresses().join(",");
    for group in &groups[1..] {
        let servers = group.addresses().join(",");
        run(kvraft, &format!("join {servers} {layout} --wait --store {store}"))?;
    }
    Ok(groups)
}

/// Returns a hash tag for each group of a split store, and moves the tag's slot there.
pub fn place_tags(kvraft: &str, groups: &[Cluster]) -> Result<Vec<String>> {
    let tags: Vec<_> = (1..=groups.len()).map(|number| format!("{{tag-{number}}}")).collect();
    if groups.len() > 1 {
        for (tag, number) in tags.iter().zip(1..) {
            Mover::new(kvraft, &groups[0], Layout::Split, tag)?.move_to(number)?;
        }
    }
    Ok(tags)
}

/// Moves the keys that have one hash tag.
pub struct Mover<'a> {
    kvraft: &'a str,
    arguments: String,
}

impl<'a> Mover<'a> {
    pub fn new(kvraft: &'a str, store: &Cluster, layout: Layout, tag: &str) -> Result<Self> {
        let addresses = store.addresses();
        let keys = match layout {
            Layout::Whole => "--database 0".into(),
            Layout::Split => {
                let mut client = redis::Client::open(format!("redis://{}", addresses[0]))?;
                redis::cmd("CLUSTER").arg("KEYSLOT").arg(tag).query::<u16>(&mut client)?.to_string()
            }
        };
        Ok(Self { kvraft, arguments: format!("move {keys} --store {}", addresses.join(",")) })
    }

    /// Returns when the group with this number serves the keys.
    pub fn move_to(&self, group: usize) -> Result {
        run(self.kvraft, &format!("{} --to {group} --wait", self.arguments))?;
        Ok(())
    }
}
