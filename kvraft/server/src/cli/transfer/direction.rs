//! Whether keys are copied into the cluster, or out of it.

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Direction {
    /// From Redis to the cluster.
    Import,
    Export,
}

impl Direction {
    pub(super) fn name(self) -> &'static str {
        if self == Self::Import { "import" } else { "export" }
    }

    /// Returns what messages call the target.
    pub(super) fn target(self) -> &'static str {
        if self == Self::Import { "the cluster" } else { "Redis" }
    }
}
