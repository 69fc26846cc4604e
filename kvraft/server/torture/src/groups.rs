//! The servers of all groups.
//!
//! A group that leaves and joins again gets a new number in the store. So messages name a group by its folder.

use crate::connection::Address;
use crate::servers::{Servers, Setup};
use std::path::Path;

/// The section of `INFO` with the figures about groups.
pub(crate) const GROUP_FIGURES: &str = "groups";

pub(crate) struct Groups {
    pub all: Vec<Servers>,
}

/// Returns the name of a group's folder.
fn folder_name(group: usize) -> String {
    format!("group-{}", group + 1)
}

/// Adds the name of a group to a text about it, unless `count` says that it is the only one.
pub(crate) fn in_group(group: usize, count: usize, text: String) -> String {
    if count == 1 { text } else { format!("{}: {text}", folder_name(group)) }
}

impl Groups {
    /// Prepares servers without starting them. If there are several groups, `folder` gets a folder for each.
    pub(crate) fn new(folder: &Path, setup: &Setup) -> Result<Self, String> {
        // Groups are each other's clients, so they need the same authority.
        let certificates = setup.uses_tls.then(|| folder.join("certificates"));
        if let Some(folder) = &certificates {
            runtime::create_certificates(folder, &vec![Vec::new(); setup.count.into()])?;
        }
        let group = |group| {
            let own = folder.join(folder_name(group));
            let folder = if setup.groups == 1 { folder } else { &own };
            Servers::new(folder, setup, certificates.as_deref())
        };
        Ok(Self { all: (0..setup.groups.into()).map(group).collect::<Result<_, _>>()? })
    }

    /// Returns the addresses for clients, group by group.
    pub(crate) fn addresses(&self) -> Vec<Address> {
        self.all.iter().flat_map(Servers::addresses).cloned().collect()
    }

    /// Returns the name of a server for messages.
    pub(crate) fn name(&self, server: &Address) -> String {
        let place = self.addresses().iter().position(|it| it.socket == server.socket);
        let (place, size) = (place.expect("it is in a group"), self.all[0].addresses().len());
        in_group(place / size, self.all.len(), format!("server {}", place % size + 1))
    }

    /// Returns whether servers may run an earlier version.
    pub(crate) fn is_mixed(&self) -> bool {
        self.all.iter().any(Servers::is_mixed)
    }

    /// Does something with each group and its index, up to the first error.
    pub(crate) fn each(
        &mut self,
        mut action: impl FnMut(usize, &mut Servers) -> Result<(), String>,
    ) -> Result<(), String> {
        let count = self.all.len();
        self.all.iter_mut().enumerate().try_for_each(|(group, servers)| {
            action(group, servers).map_err(|why| in_group(group, count, why))
        })
    }

    /// Checks that no server has ended by itself.
    pub(crate) fn check(&mut self) -> Result<(), String> {
        self.each(|_, servers| servers.check())
    }

    /// Stops all servers, and waits for them.
    pub(crate) fn stop(&mut self) -> Result<(), String> {
        let size = self.all[0].addresses().len();
        for servers in &mut self.all {
            (0..size).for_each(|server| servers.stop(server));
        }
        self.each(|_, servers| (0..size).try_for_each(|it| servers.wait_until_stopped(it)))
    }

    /// Repeats what each group has recorded. All servers must have ended. Returns the number of steps.
    pub(crate) fn replay(&mut self) -> Result<usize, String> {
        let mut steps = 0;
        self.each(|_, servers| servers.replay().map(|more| steps += more))?;
        Ok(steps)
    }
}
