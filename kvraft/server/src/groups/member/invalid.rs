//! Keeps a server from serving clients once it knows that its group was wiped or given up.

use super::Groups;
use kvraft_store::sharding::{Invalid, TAKEN_FOR_GROUP_FILE};
use std::fs;
use std::path::Path;

/// After this code, clients know that nothing was done, and may try another server.
const CODE: &str = "LOADING ";

const TAKEN_FOR_GROUP: &str = "LOADING this server serves no keys: its cluster knows no groups, \
    but the servers of a store take it for one of theirs. If it has lost its data directories, \
    stop it, and bring them back, restore the store, or give the group up with 'kvraft leave \
    --lost'. If its data is right, stop that store, delete the file taken-for-group from the data \
    directory, and restart";

const GIVEN_UP: &str = "LOADING this server serves no keys: its group was given up with 'kvraft \
    leave --lost', so its data is outdated. Stop it, and use another group";

fn error_for(why: Invalid) -> &'static str {
    match why {
        Invalid::Addressed | Invalid::TakenForGroup => TAKEN_FOR_GROUP,
        Invalid::GivenUp => GIVEN_UP,
    }
}

/// Returns the reason in words for the operator.
pub(crate) fn explain(why: Invalid) -> &'static str {
    &error_for(why)[CODE.len()..]
}

impl Groups {
    /// Keeps the marker in this data directory, and heeds one that is there.
    pub(crate) fn use_data_directory(&mut self, directory: &Path) {
        let marker = directory.join(TAKEN_FOR_GROUP_FILE);
        if marker.exists() {
            self.member.set_taken_for_group();
        }
        self.marker = Some(marker);
    }

    #[cold]
    pub(super) fn set_invalid(&mut self, invalid: Option<Invalid>) {
        let was_taken = self.invalid == Some(Invalid::TakenForGroup);
        self.invalid = invalid;
        self.shared.set_refusal(invalid.map(error_for));
        if let Some(why @ (Invalid::TakenForGroup | Invalid::GivenUp)) = invalid {
            log::error!("{}", explain(why));
        }
        let Some(marker) = &self.marker else { return };
        let result = match invalid {
            Some(Invalid::TakenForGroup) => fs::write(marker, ""),
            _ if was_taken => fs::remove_file(marker),
            _ => Ok(()),
        };
        if let Err(error) = result {
            log::error!("can't change {}: {error}", marker.display());
        }
    }
}
