//! The file `cluster`.

use super::{FILE, Membership};
use crate::access::Record;
use crate::encodings::LISTED;
use crate::error::{Cause, Error};
use crate::journal::{read_untouched, replace_file};
use crate::shortage::lacks_descriptors;
use std::collections::BTreeSet;
use std::path::Path;
use std::{fs, io};

/// What a folder says of its server. Addresses are those for other servers.
#[derive(Clone, Debug)]
pub struct Identity {
    /// The server's number, from 0.
    pub me: u16,
    /// The servers with which the cluster has begun.
    pub founders: Vec<String>,
    /// What has happened to the server since.
    pub standing: Standing,
    pub(super) membership: Membership,
    pub(super) folders: Vec<u32>,
    /// The added servers whose folders this server refuses.
    pub(super) old_copies: BTreeSet<u16>,
    pub(super) access: Box<Record>,
}

/// What changes of the list of servers mean for a folder.
#[derive(Clone, Debug, Default)]
pub struct Standing {
    /// Whether the log has ever had a list.
    pub has_list: bool,
    /// The address of a server that was added.
    pub address: Option<String>,
    /// Whether a committed list lacks the server.
    pub is_removed: bool,
    /// Whether the folder of an added server lacks what that had acknowledged.
    pub is_old_copy: bool,
    /// The members at the time when the server was added, with their numbers from 0. It greets
    /// them until its log has a list, because all founders may be gone.
    pub contacts: Vec<(u16, String)>,
}

impl Identity {
    /// Describes a server whose folder belongs to no cluster yet.
    pub(super) fn new(founders: Vec<String>, me: u16) -> Self {
        Self {
            me,
            folders: vec![0; founders.len()],
            founders,
            standing: Standing::default(),
            membership: Membership::None,
            old_copies: BTreeSet::new(),
            access: Box::default(),
        }
    }

    /// Describes a server that a committed list has added to a cluster.
    pub fn added(cluster: u64, founders: Vec<String>, me: u16, address: String) -> Self {
        let standing = Standing { has_list: true, address: Some(address), ..Standing::default() };
        Self { standing, membership: Membership::Complete(cluster), ..Self::new(founders, me) }
    }

    /// Returns `None` if the folder belongs to no cluster, or can't be read.
    /// [`Node::new`](crate::Node::new) says why.
    pub fn read(folder: &Path) -> Option<Self> {
        Self::try_read(folder).ok()?
    }

    /// Does what [`read`](Self::read) does, but fails if the process has no free descriptor.
    pub fn try_read(folder: &Path) -> Result<Option<Self>, Error> {
        let file = folder.join(FILE);
        match read_untouched(&file) {
            Ok(bytes) => Ok(str::from_utf8(&bytes).ok().and_then(|it| Self::parse(it).ok())),
            Err(error) if lacks_descriptors(&error) => {
                let text = format!("can't read {}: {error}", file.display());
                Err(Error::from(text).because(Cause::Disk))
            }
            Err(_) => Ok(None),
        }
    }

    /// Returns an error if the folder has the file, but [`read`](Self::read) fails.
    pub fn check(folder: &Path) -> Result<(), Error> {
        super::check_ready(folder)?;
        let file = folder.join(FILE);
        let result = match fs::read_to_string(&file) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            Err(error) => Err(error.to_string()),
            Ok(text) => Self::parse(&text).map(drop),
        };
        result.map_err(|why| format!("can't read {}: {why}", file.display()).into())
    }

    /// Writes the file durably. The journal must exist.
    pub fn write(&self, folder: &Path) -> io::Result<()> {
        replace_file(&folder.join(FILE), &self.text())
    }

    /// Returns the id of the cluster.
    pub fn cluster(&self) -> u64 {
        self.membership.id().expect("only a server that has joined saves its state")
    }

    /// Returns whether this folder lacks what its server has acknowledged, as far as it and another
    /// one know.
    pub fn is_outdated(&self, other: &Self) -> bool {
        let me = usize::from(self.me);
        self.standing.is_old_copy
            || self.folders.get(me) < other.folders.get(me)
            || other.old_copies.contains(&self.me)
    }

    /// Returns the server's own address.
    pub fn address(&self) -> &str {
        self.standing.address.as_ref().unwrap_or_else(|| &self.founders[usize::from(self.me)])
    }

    pub(super) fn text(&self) -> String {
        let Standing { has_list, address, is_removed, is_old_copy, contacts } = &self.standing;
        let text_if = |is_set: &bool, text| if *is_set { text } else { "" };
        let mut text = format!(
            "cluster {:016x}\nserver {}{}\nservers {}\ncomplete {}\nfolders {}\n{}{}{}",
            self.cluster(),
            self.me + 1,
            text_if(has_list, LISTED),
            self.founders.join(" "),
            matches!(self.membership, Membership::Complete(_)),
            self.folders.iter().map(u32::to_string).collect::<Vec<_>>().join(" "),
            address.as_ref().map_or_default(|it| format!("address {it}\n")),
            text_if(is_removed, "removed true\n"),
            text_if(is_old_copy, "old-copy true\n"),
        );
        // Version 0.4.0 skips this line, and drops it when it writes the file.
        if !self.old_copies.is_empty() {
            let numbers: Vec<_> = self.old_copies.iter().map(|it| (it + 1).to_string()).collect();
            text = format!("{text}refused {}\n", numbers.join(" "));
        }
        // Version 0.5.0 does the same with this line.
        if !contacts.is_empty() {
            let all: Vec<_> = contacts.iter().map(|(id, at)| format!("{}={at}", id + 1)).collect();
            text = format!("{text}contacts {}\n", all.join(" "));
        }
        text + &self.access.text()
    }

    pub(super) fn parse(text: &str) -> Result<Self, String> {
        let field = |name: &str| {
            let line = text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
            line.ok_or_else(|| format!("the file is damaged: it has no line '{name} …'"))
        };
        let id = u64::from_str_radix(field("cluster")?, 16)
            .map_err(|_| "the file is damaged: the cluster's id is not a number")?;
        let number = field("server")?;
        let founders: Vec<_> = field("servers")?.split(' ').map(String::from).collect();
        let contacts = field("contacts").unwrap_or_default().split_whitespace();
        let contacts = contacts.map(parse_contact).collect::<Option<_>>();
        let standing = Standing {
            contacts: contacts
                .ok_or("the file is damaged: the line 'contacts …' needs number=address")?,
            has_list: number.ends_with(LISTED),
            address: field("address").ok().map(String::from),
            is_removed: field("removed").is_ok(),
            is_old_copy: field("old-copy").is_ok(),
        };
        let me = parse_number(number.trim_end_matches(LISTED));
        let me = me.filter(|it| (usize::from(*it) < founders.len()) == standing.address.is_none());
        let me = me.ok_or_else(|| format!("the file is damaged: there is no server {number}"))?;
        let membership = if field("complete")? == "true" {
            Membership::Complete(id)
        } else {
            Membership::Joined(id)
        };
        // The line is missing if an earlier version wrote the file.
        let folders = field("folders").map_or_else(
            |_| Ok(vec![0; founders.len()]),
            |it| it.split(' ').map(str::parse).collect(),
        );
        let folders = folders.ok().filter(|it| it.len() == founders.len());
        let folders = folders
            .ok_or("the file is damaged: the line 'folders …' needs a number for each server")?;
        let refused = field("refused").unwrap_or_default().split_whitespace();
        let old_copies = refused.map(parse_number).collect::<Option<_>>();
        let old_copies = old_copies
            .ok_or("the file is damaged: the line 'refused …' needs numbers of servers")?;
        let [access, keys] = ["access", "secret-keys"].map(|it| field(it).unwrap_or_default());
        let access = Record::parse(access, keys)
            .map(Box::new)
            .ok_or("the file is damaged: the line 'access …' or 'secret-keys …' is invalid")?;
        Ok(Self { me, founders, standing, membership, folders, old_copies, access })
    }
}

fn parse_contact(text: &str) -> Option<(u16, String)> {
    let (number, address) = text.split_once('=')?;
    Some((parse_number(number)?, address.into()))
}

/// Parses the number of a server, which counts from 1 in the file. Returns it from 0.
fn parse_number(text: &str) -> Option<u16> {
    text.parse::<u16>().ok()?.checked_sub(1)
}
