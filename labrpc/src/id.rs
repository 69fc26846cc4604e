//! Node ids.

use serde::{Deserialize, Serialize};
use std::fmt;

/// Identifies a node, which is a server or a client.
///
/// [`World::add`](crate::World::add) numbers the nodes from 0.
///
/// ```
/// use labrpc::NodeId;
/// let second = NodeId::new(1);
/// assert_eq!(second.to_string(), "n1");
/// assert_eq!(second.index(), 1);
/// ```
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[doc(alias = "ClientEnd")]
pub struct NodeId(u16);

impl NodeId {
    /// Returns the id of the node with this number.
    #[inline]
    pub const fn new(number: u16) -> Self {
        Self(number)
    }

    /// Returns the node's number, as an index into a list with one item per node.
    #[inline]
    pub const fn index(self) -> usize {
        self.0 as usize
    }

    /// Parses an id such as `n1`.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        text.strip_prefix('n')?.parse().ok().map(Self)
    }
}

impl fmt::Display for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&format!("n{}", self.0))
    }
}

impl fmt::Debug for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// Implements `Display` for a small type, and `Debug` with the same text.
///
/// ```
/// struct Term(u64);
/// labrpc::display!(Term, self, "t{}", self.0);
/// assert_eq!(format!("{} {:?}", Term(3), Term(4)), "t3 t4");
/// ```
#[macro_export]
macro_rules! display {
    ($type:ty, $self:ident, $($format:tt)*) => {
        impl std::fmt::Display for $type {
            fn fmt(&$self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                write!(f, $($format)*)
            }
        }
        impl std::fmt::Debug for $type {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                std::fmt::Display::fmt(self, f)
            }
        }
    };
}
