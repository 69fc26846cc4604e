//! Makes the certificates of a cluster.

use crate::folder_lock::FolderLock;
use crate::lookup::plain_host;
use crate::tls::{ANY_SERVER, AUTHORITY, Certificates, file_names, server_name};
use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, DnType, ExtendedKeyUsagePurpose,
};
use rcgen::{IsCa, KeyPair, KeyUsagePurpose, date_time_ymd};
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::Path;

/// The certificates are valid until the end of this year. Nothing renews them, and a cluster must
/// not stop because of a date.
pub const LAST_YEAR: i32 = 2125;

/// The name of the authority's certificate until all other files are written. No server can use
/// these files until then, so the next attempt may replace them.
const UNFINISHED: &str = "authority.crt.unfinished";

/// Makes an authority, and a certificate and a key for each server. `hosts` has, for each server,
/// the names and addresses by which clients may reach it.
///
/// The authority's key is not saved. So nobody can make more certificates for the cluster, and the
/// key needs no protection.
///
/// # Errors
/// If a file can't be written, or exists already, or if a host name is invalid.
pub fn create_certificates(folder: &Path, hosts: &[Vec<String>]) -> Result<(), String> {
    create(folder, &(0..).zip(hosts.iter().cloned()).collect())
}

impl Certificates {
    /// Does what [`create_certificates`] does, for servers with these numbers, from 0. After a
    /// change of the membership, the numbers have gaps.
    ///
    /// # Errors
    /// As [`create_certificates`].
    pub fn create_for(folder: &Path, hosts: &BTreeMap<u16, Vec<String>>) -> Result<(), String> {
        create(folder, hosts)
    }
}

fn create(folder: &Path, hosts: &BTreeMap<u16, Vec<String>>) -> Result<(), String> {
    let failed = |error: rcgen::Error| format!("can't make a certificate: {error}");
    let mut authority = parameters(&[], "authority").map_err(failed)?;
    authority.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    authority.key_usages = vec![KeyUsagePurpose::KeyCertSign];
    let key = KeyPair::generate().map_err(failed)?;
    let authority = CertifiedIssuer::self_signed(authority, key).map_err(failed)?;
    let mut files = vec![(UNFINISHED.to_string(), authority.pem(), Readers::All)];
    // Clients on the server's own machine use the last two names.
    let common = [ANY_SERVER, "localhost", "127.0.0.1"].map(String::from);
    for (&number, hosts) in hosts {
        let own_name = server_name(number);
        let names = [std::slice::from_ref(&own_name), common.as_slice(), hosts].concat();
        let mut server = parameters(&names, &own_name)
            .map_err(|error| format!("{} is not a host name: {error}", hosts.join(" ")))?;
        server.is_ca = IsCa::ExplicitNoCa;
        server.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        server.extended_key_usages =
            vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
        let key = KeyPair::generate().map_err(failed)?;
        let certificate = server.signed_by(&key, &authority).map_err(failed)?;
        let [certificate_file, key_file] = file_names(number);
        files.push((certificate_file, certificate.pem(), Readers::All));
        files.push((key_file, key.serialize_pem(), Readers::Owner));
    }
    write_all(folder, &files)
}

/// Who can read a file.
#[derive(Clone, Copy)]
enum Readers {
    All,
    Owner,
}

/// Writes files with these names, texts and readers, of which [`UNFINISHED`] is the first.
fn write_all(folder: &Path, files: &[(String, String, Readers)]) -> Result<(), String> {
    let failed = |error| format!("can't write to the directory {}: {error}", folder.display());
    if folder.is_file() {
        return Err(format!("{} is a file: name a directory", folder.display()));
    }
    fs::create_dir_all(folder).map_err(failed)?;
    let _lock = FolderLock::try_new(folder)
        .ok_or_else(|| format!("another process is writing to {}", folder.display()))?;
    let (unfinished, authority) = (folder.join(UNFINISHED), folder.join(AUTHORITY));
    let mut kept = vec![authority.clone()];
    if !unfinished.exists() {
        kept.extend(files.iter().map(|it| folder.join(&it.0)));
    }
    if let Some(path) = kept.iter().find(|it| it.symlink_metadata().is_ok()) {
        return Err(format!(
            "{} exists already, and a cluster may be using it. Choose another directory",
            path.display()
        ));
    }
    for (name, text, readers) in files {
        let path = folder.join(name);
        if path != unfinished {
            let _ = fs::remove_file(&path);
        }
        write(&path, text, *readers).map_err(failed)?;
    }
    fs::rename(&unfinished, &authority).map_err(failed)
}

fn parameters(names: &[String], own_name: &str) -> Result<CertificateParams, rcgen::Error> {
    // A name in a certificate must not end with a dot.
    let names: Vec<_> = names.iter().map(|name| plain_host(name)).collect();
    let mut parameters = CertificateParams::new(names)?;
    parameters.distinguished_name.push(DnType::CommonName, own_name);
    parameters.not_before = date_time_ymd(2020, 1, 1);
    parameters.not_after = date_time_ymd(LAST_YEAR + 1, 1, 1);
    parameters.use_authority_key_identifier_extension = true;
    Ok(parameters)
}

/// Writes a file durably.
fn write(path: &Path, text: &str, readers: Readers) -> io::Result<()> {
    let mut options = File::options();
    // The mark of an interrupted attempt must never be missing. All other files are new.
    options.write(true).create(true).truncate(true).create_new(!path.ends_with(UNFINISHED));
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o644);
    let mut file = match readers {
        Readers::All => options.open(path)?,
        Readers::Owner => labrpc::private_file::open(path, &options)?,
    };
    file.write_all(text.as_bytes())?;
    file.sync_all()
}
