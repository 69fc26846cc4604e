//! Puts errors and warnings into words for users of the library, with the functions that help.

use super::error::{ServerError, ServerErrorKind as Kind};
use kvraft_host::operator::client::ClientError;
use kvraft_host::operator::{AdminError, BackupError, Delay, RestoreError, Unusable};
use kvraft_host::{DoubtfulName, HostError, Warning, Wording};
use runtime::Cause;
use runtime::{JournalError, Remedy};
use std::path::Path;

pub(crate) const WORDING: Wording = Wording { error: |error| host(error).to_string(), warning };

const MAKE_CERTIFICATES: &str = if runtime::internal::HAS_TLS {
    "Make them with `replicated::create_certificates`, and pass their directory to \
     `Builder::certificates`"
} else {
    "Turn on the feature `tls` of `replicated` in Cargo.toml, and use `Builder::certificates`"
};

pub(crate) fn host(error: &HostError) -> ServerError {
    let kind = match error {
        HostError::OtherServer { .. }
        | HostError::BesideData(_)
        | HostError::FolderOfMachine(_)
        | HostError::FolderOfService(_) => Kind::WrongDirectory,
        HostError::InvalidService(_) | HostError::Unreadable(_) => Kind::Unreadable,
        HostError::Removed => Kind::Removed,
        HostError::Differs(_) => Kind::Differs,
        HostError::Panicked(_) => Kind::Panicked,
        HostError::Runtime(error) => kind_of(error),
        _ => Kind::InvalidOption,
    };
    let message = match error {
        HostError::Peers(_) => format!("`peers`: {error}"),
        HostError::OwnAddress(_) => {
            format!("`peers`: {error}. Use `listen` to name an address of this machine")
        }
        HostError::Listen(_) => format!("`listen`: {error}"),
        HostError::NeedsCertificates(_) => format!("{error}. {MAKE_CERTIFICATES}"),
        HostError::ElectionTimeout { .. } => format!("`election_timeout` {error}"),
        HostError::OtherServer { .. } => format!(
            "{error}, but `id` and `peers` name another. A new address needs a new directory from \
             `Admin::add`"
        ),
        HostError::Runtime(error) => match error.remedy() {
            Some(Remedy::Rejoin(_) | Remedy::RejoinElsewhere) => {
                format!("{error} with `replicated::rejoin`")
            }
            Some(Remedy::AddServer) => format!("{error} with `Admin::add`"),
            Some(Remedy::AllowWeakerAccess) => format!("{error} with `allow_weaker_access`"),
            Some(Remedy::PrepareAgain) => {
                format!(
                    "{error}, using `Admin::add`, `replicated::restore` or `replicated::rejoin`"
                )
            }
            _ => error.to_string(),
        },
        _ => error.to_string(),
    };
    ServerError::new(kind, message)
}

pub(crate) fn kind_of(error: &runtime::Error) -> Kind {
    match error.cause {
        Cause::AddressInUse => Kind::AddressInUse,
        Cause::FolderInUse => Kind::DirectoryInUse,
        Cause::UnknownFormat => Kind::Unreadable,
        Cause::Damaged => Kind::Damaged,
        Cause::Disk => Kind::Io,
        Cause::Other if error.remedy() == Some(&Remedy::AllowWeakerAccess) => Kind::InvalidOption,
        Cause::Other if error.remedy().is_some() => Kind::WrongDirectory,
        Cause::Other => Kind::Other,
    }
}

fn warning(warning: &Warning) -> String {
    match warning {
        Warning::ListensOnAll(DoubtfulName::Elsewhere { .. }) => format!(
            "{warning}. Either the name server isn't up to date, or `id` is wrong. To choose an \
             address, use `Builder::listen`"
        ),
        Warning::ListensOnAll(_) => format!("{warning}. To choose one, use `Builder::listen`"),
        Warning::ListensOnLoopback { port, .. } => {
            format!("{warning}. If they should, pass 0.0.0.0:{port} to `Builder::listen`")
        }
        Warning::SameAddress(_) => format!("`peers`: {warning}"),
        Warning::OnlyLocalClients { .. } => format!("{warning}: use `Builder::password`"),
        Warning::DataFull { .. } => warning.to_string(),
    }
}

pub(crate) fn admin(error: &AdminError) -> ServerError {
    let kind = match error {
        AdminError::NoUsableServer(_) | AdminError::InvalidAnswer { .. } => Kind::Unreachable,
        AdminError::Refused(_) => Kind::Refused,
        AdminError::TimedOut { .. } => Kind::TimedOut,
        AdminError::OtherCluster(_)
        | AdminError::OldFolder { .. }
        | AdminError::NotReplacing { .. } => Kind::WrongDirectory,
        AdminError::System(error) => kind_of(error),
        _ => Kind::InvalidOption,
    };
    let message = match error {
        AdminError::NoUsableServer(failures) => {
            let explain = |(server, why): &(String, _)| format!("{server}: {}", unusable(why));
            let reasons: Vec<_> = failures.iter().map(explain).collect();
            format!("{error}. {}", reasons.join("; "))
        }
        AdminError::TimedOut { last, .. } => format!("{error}{}", for_delay(last)),
        AdminError::NeedsCertificates(_) => {
            format!("{error}. {MAKE_CERTIFICATES} and `Admin::certificates`")
        }
        _ => error.to_string(),
    };
    ServerError::new(kind, message)
}

fn unusable(why: &Unusable) -> String {
    let advice = match why {
        Unusable::Client(ClientError::UsesTls) => ": use `Admin::certificates`",
        Unusable::Client(ClientError::NeedsPassword) => ": use `Admin::password`",
        Unusable::Client(ClientError::TooManyClients) => ": close one",
        _ => "",
    };
    format!("{why}{advice}")
}

pub(crate) fn delay(delay: &Delay) -> String {
    format!("{delay}{}", for_delay(delay))
}

fn for_delay(delay: &Delay) -> &'static str {
    match delay {
        Delay::NoLeader => ". If the majority is gone for good, use `replicated::backup_folders`",
        Delay::Leader(_) => "",
    }
}

pub(crate) fn backup(error: &BackupError) -> ServerError {
    let advice = match error.first_cause() {
        BackupError::WouldLose(_) => {
            "\nName more data directories if there are any, or save the rest with \
             `replicated::salvage_folders`"
        }
        _ => "",
    };
    let kind = match error.first_cause() {
        BackupError::Journal { error: JournalError::InUse(_), .. } => Kind::DirectoryInUse,
        BackupError::Journal { error: JournalError::Format { .. }, .. }
        | BackupError::InvalidState { .. } => Kind::Unreadable,
        BackupError::Journal { error: JournalError::Damaged { .. }, .. }
        | BackupError::WouldLose(_)
        | BackupError::NothingLeft(_) => Kind::Damaged,
        BackupError::Journal { .. } | BackupError::Io(_) => Kind::Io,
        BackupError::Exists(_) | BackupError::NoFolders => Kind::InvalidOption,
        _ => Kind::WrongDirectory,
    };
    ServerError::new(kind, format!("{error}{advice}"))
}

pub(crate) fn restore(file: &Path, error: &RestoreError) -> ServerError {
    let advice = match error {
        RestoreError::SeveralGroups => ", so it is of the key/value store, and not of a `Machine`",
        _ => "",
    };
    let kind = match error {
        RestoreError::CannotOpen(_) => Kind::Io,
        RestoreError::Incomplete(_) | RestoreError::PartTooLong | RestoreError::WrongChecksum => {
            Kind::Damaged
        }
        RestoreError::Folder(error) => kind_of(error),
        _ => Kind::Unreadable,
    };
    ServerError::new(kind, format!("can't restore {}: {error}{advice}", file.display()))
}
