//! What an operator does with a cluster from outside.
//!
//! Each module uses only the modules below it:
//!
//! | module | contents |
//! |---|---|
//! | `admin` | adds and removes servers |
//! | `stopped` | makes a backup from the data directories of stopped servers |
//! | `backup` | writes and restores the file of a backup |
//! | `foreign_cluster` | notices an address that leads to another cluster |
//! | `error` | why a command fails |
//! | `client` | a blocking client for the operator's Redis commands |

mod admin;
pub mod backup;
pub mod client;
mod error;
pub mod foreign_cluster;
mod stopped;

pub use crate::ignored::check_ignored;
pub use admin::MembershipClient;
pub use error::{AdminError, BackupError, Delay, RestoreError, Unusable};
pub use stopped::{
    BackupReport, LatestDataDir, OnLoss, check_losses, empty_report, is_data_directory,
    report_cluster, report_unused, save_alone, save_cluster,
};
