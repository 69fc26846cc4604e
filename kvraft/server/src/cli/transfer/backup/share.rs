//! Takes one database out of a backup, and serves it on this machine.

use crate::Running;
use crate::cli::output::Progress;
use crate::cli::spool::Spool;
use crate::cli::transfer::Direction;
use crate::cli::transfer::address::Address;
use crate::cli::transfer::link::Link;
use crate::cli::transfer::source::Source;
use crate::serve::Serve;
use clap::Parser;
use kvraft_engine::OfflineState;
use kvraft_engine::slots::{SLOTS, slot_of};
use kvraft_host::client_name;
use kvraft_host::operator::backup::{BackupWriter, states_in_backup};
use kvraft_store::{OVERHEAD, Store};
use labrpc::private_file;
use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fs;
use std::io::{self, BufWriter, Write};
use std::net::{Ipv4Addr, TcpListener};
use std::path::Path;
use std::time::Duration;

/// How long the temporary server may take to load its data.
const MAX_START: Duration = Duration::from_secs(600);

/// The temporary server evicts nothing, so this limits only how much is read at a time.
const FREE_MEMORY: u64 = 2 << 30;

/// The temporary server gets no writes, and must be able to send any value.
const OPTIONS: [&str; 5] =
    ["serve", "--id=1", "--log-limit=1MiB", "--max-value=256MiB", "--max-reply=1GiB"];

/// What one group of a backup has of a database: all of it, unless it is split.
pub(crate) struct Share {
    /// Has a data directory with these keys in database 0.
    spool: Spool,
    pub keys: u64,
    /// How much it counts towards `--max-data`.
    pub bytes: u64,
    /// How much its strings count in each slot.
    pub bytes_by_slot: Vec<u64>,
    pub longest_string: usize,
    pub has_collections: bool,
}

/// Checks a whole backup, and returns the shares of a database. Fails if it has no keys.
pub(crate) fn extract(file: &Path, database: u8) -> Result<Vec<Share>, String> {
    let mut progress = Progress::default();
    progress.show("loads the backup");
    let (mut shares, mut numbers) = (Vec::new(), BTreeSet::new());
    for state in states_in_backup(file, || Store::large(usize::MAX))? {
        let mut state = state?;
        let store = state.service();
        let filled = store.databases().filter(|(it, keys)| store.serves(*it) && !keys.is_empty());
        let filled: Vec<_> = filled.map(|it| it.0).collect();
        if filled.contains(&database) {
            state.service_mut().keep_only(database);
            shares.push(Share::new(state)?);
        }
        numbers.extend(filled);
    }
    if numbers.is_empty() {
        return Err("it has no keys in any database".into());
    }
    if shares.is_empty() {
        let numbers = Vec::from_iter(numbers);
        return Err(format!("it has no keys in database {database}. Those with keys: {numbers:?}"));
    }
    Ok(shares)
}

impl Share {
    fn new(state: OfflineState<Store>) -> Result<Self, String> {
        let values = state.service().values();
        let mut share = Self {
            spool: Spool::new()?,
            keys: values.len() as u64,
            bytes: values.size() as u64,
            bytes_by_slot: vec![0; SLOTS.into()],
            longest_string: 0,
            has_collections: values.collections() > 0,
        };
        for key in values.keys() {
            let length = values.get(key).map_or(0, <[u8]>::len);
            share.longest_string = share.longest_string.max(length);
            share.bytes_by_slot[usize::from(slot_of(key))] +=
                (key.len() + length + OVERHEAD) as u64;
        }
        let file = share.spool.file();
        let failed = |error| {
            format!("can't write {}: {error}. TMPDIR can name another directory", file.display())
        };
        save(state, &file).map_err(failed)?;
        Ok(share)
    }

    /// Returns a source with these keys, which works until its server is dropped.
    pub(crate) fn open(&self) -> Result<(Running<Store>, Source), String> {
        let (server, address) = self.serve()?;
        let mut link = Link::new(Direction::Export, vec![address], MAX_START);
        // The start of this server is no reason to wait that concerns the user.
        link.warn = None;
        Ok((server, Source::connect(link.find_server()?, Some(FREE_MEMORY))?))
    }

    /// Starts a server on loopback. Its random password keeps other users of this machine out.
    fn serve(&self) -> Result<(Running<Store>, Address), String> {
        let path = |name| self.spool.file().with_file_name(name);
        let failed = |why: String| format!("can't start a temporary server for the backup: {why}");
        // A data directory is bound to the address of its first server.
        if path("data").exists() {
            fs::remove_dir_all(path("data")).map_err(|it| failed(it.to_string()))?;
        }
        crate::restore(&self.spool.file(), &path("data"), Store::default())?;
        let mut random = [0; 16];
        getrandom::fill(&mut random).map_err(|it| failed(it.to_string()))?;
        let password = u128::from_le_bytes(random).to_string();
        let file = private_file::create(&path("password"));
        let written = file.and_then(|mut file| file.write_all(password.as_bytes()));
        written.map_err(|it| failed(it.to_string()))?;
        let address = free_address().map_err(|it| failed(it.to_string()))?;
        let mut options = Vec::from(OPTIONS.map(OsString::from));
        options.push(format!("--peers={address}").into());
        options.extend(["--data".into(), path("data").into()]);
        options.extend(["--password-file".into(), path("password").into()]);
        let server = Running::start_store(&Serve::parse_from(options)).map_err(failed)?;
        Ok((server, Address::of_cluster(&address, None, Some(password))))
    }
}

fn save(state: OfflineState<Store>, file: &Path) -> io::Result<()> {
    let mut writer = BackupWriter::new(BufWriter::new(private_file::create(file)?), 1)?;
    state.save(|part| writer.add(part))?;
    writer.finish()?.flush()
}

/// Returns an address for clients whose port for other servers is free too.
fn free_address() -> io::Result<String> {
    for _ in 0..100 {
        let for_servers = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        let address = client_name(&for_servers.local_addr()?.to_string());
        if !address.ends_with(":0") && TcpListener::bind(&address).is_ok() {
            return Ok(address);
        }
    }
    Err(io::ErrorKind::AddrInUse.into())
}
