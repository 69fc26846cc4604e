//! Puts the errors of the operator's commands into words, with the options and commands that help.

use crate::admin::client::advise;
use kvraft_engine::{RefusalReason, WaitReason};
use kvraft_host::operator::client::ClientError;
use kvraft_host::operator::{AdminError, BackupError, Delay, Unusable};

const MOVE_GROUP: &str = ". To take it to other machines, use 'kvraft join' and 'kvraft leave'";

pub(crate) fn admin(error: &AdminError) -> String {
    match error {
        AdminError::NoUsableServer(failures) => {
            let explain = |(server, why): &(String, _)| format!("{server}: {}", unusable(why));
            let reasons: Vec<_> = failures.iter().map(explain).collect();
            format!("{error}. {}", reasons.join("; "))
        }
        AdminError::Refused(RefusalReason::FixedAddresses) => format!("{error}{MOVE_GROUP}"),
        AdminError::TimedOut { last, .. } => format!("{error}{}", for_delay(last)),
        AdminError::NeedsCertificates(_) => format!(
            "{error}. Make them with 'kvraft certificates --peers … --out DIR', copy them to \
             the servers, and add --certificates DIR"
        ),
        _ => error.to_string(),
    }
}

fn unusable(why: &Unusable) -> String {
    use ClientError::{NeedsPassword, TooManyClients, UsesTls};
    match why {
        Unusable::Client(error @ (UsesTls | NeedsPassword | TooManyClients)) => advise(error),
        _ => why.to_string(),
    }
}

pub(crate) fn delay(delay: &Delay) -> String {
    format!("{delay}{}", for_delay(delay))
}

fn for_delay(delay: &Delay) -> &'static str {
    match delay {
        Delay::NoLeader => ". If the majority is gone for good, use 'kvraft backup --folder'",
        Delay::Leader(WaitReason::FixedAddresses) => MOVE_GROUP,
        Delay::Leader(_) => "",
    }
}

pub(crate) fn backup(error: &BackupError) -> String {
    match error.first_cause() {
        BackupError::WouldLose(_) => format!(
            "{error}\nName more data directories if there are any, or add --salvage to save the \
             rest"
        ),
        _ => error.to_string(),
    }
}
