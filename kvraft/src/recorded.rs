//! The setup and the version of a real server, as stored in its [recording](labrpc::recording).

#[doc(inline)]
pub use kvraft_rsm::recorded::Setup;
#[cfg(feature = "store")]
#[doc(inline)]
pub use kvraft_store::recorded::{program, program_over};
