//! Puts the errors and warnings of a server into words, with the options and commands that help.

use kvraft_host::{DoubtfulName, HostError, Warning, Wording};
use runtime::Remedy;

pub(crate) const WORDING: Wording = Wording { error: explain, warning: explain_warning };

const NEEDS_MAJORITY: &str = "That needs a running majority (quorum). Without one, as when all \
    addresses have changed, make a new cluster with 'kvraft backup --folder' and 'kvraft restore'";

pub(crate) fn explain(error: &HostError) -> String {
    match error {
        HostError::Peers(_) => format!("--peers: {error}"),
        HostError::OwnAddress(_) => {
            format!("--peers: {error}. Use --listen to name an address of this machine")
        }
        HostError::Listen(_) => format!("--listen: {error}"),
        HostError::Metrics(_) => format!("--metrics: {error}"),
        HostError::OpenMetrics { checks_password: true, .. } => format!(
            "--metrics: {error}: add --certificates DIR and --password-file FILE, or use an \
             address such as 127.0.0.1"
        ),
        HostError::OpenMetrics { .. } => {
            format!("--metrics: {error}. Use an address such as 127.0.0.1")
        }
        HostError::NeedsCertificates(_) => format!(
            "{error}. Make them with 'kvraft certificates --peers … --out DIR', copy them to \
             the servers, and add --certificates DIR"
        ),
        HostError::ElectionTimeout { .. } => format!("--election-timeout {error}"),
        HostError::Proxies { .. } => format!("--through {error} in --peers"),
        HostError::OtherServer { .. } => format!(
            "{error}, but --id and --peers name another. The data directory knows both, so take \
             them out of the options, the configuration file and the environment. To give the \
             server another address, replace it with 'kvraft add'. {NEEDS_MAJORITY}"
        ),
        HostError::Runtime(error) => explain_runtime(error),
        _ => error.to_string(),
    }
}

pub(super) fn explain_runtime(error: &runtime::Error) -> String {
    match error.remedy() {
        Some(Remedy::Rejoin(folder)) => {
            let other =
                "To need only a majority of the others, replace it with 'kvraft add' instead";
            format!("{error}: run 'kvraft rejoin {}'. {other}", folder.display())
        }
        Some(Remedy::RejoinElsewhere) => {
            format!("{error} with 'kvraft rejoin': see 'kvraft rejoin --help'")
        }
        Some(Remedy::AddServer) => format!("{error} with 'kvraft add'. {NEEDS_MAJORITY}"),
        Some(Remedy::AllowWeakerAccess) => format!("{error} with --allow-weaker-access"),
        Some(Remedy::PrepareAgain) => {
            format!("{error}, using 'kvraft add', 'kvraft restore' or 'kvraft rejoin'")
        }
        _ => error.to_string(),
    }
}

fn explain_warning(warning: &Warning) -> String {
    match warning {
        Warning::ListensOnAll(why @ DoubtfulName::Elsewhere { .. }) => format!(
            "{why}. Either the name server isn't up to date, or --id is wrong. So this server \
             listens on all addresses. To choose one, use --listen"
        ),
        Warning::ListensOnAll(DoubtfulName::NotFound(_)) => {
            format!("--peers: {warning}. To choose one, use --listen")
        }
        Warning::ListensOnAll(_) => format!("{warning}. To choose one, use --listen"),
        Warning::ListensOnLoopback { port, .. } => {
            format!("{warning}. If they should, add --listen 0.0.0.0:{port}")
        }
        Warning::SameAddress(_) => format!("--peers: {warning}"),
        Warning::OnlyLocalClients { checks_password: true, .. } => {
            format!("{warning}: add --password-file FILE, or set KVRAFT_PASSWORD")
        }
        Warning::OnlyLocalClients { .. } => warning.to_string(),
        Warning::DataFull { size, limit } => format!(
            "writes are refused: the data has {size} bytes, and --max-data is {limit}. Delete keys"
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn open_metrics_name_the_options_that_close_them() {
        let address = "192.0.2.1:9001".parse().unwrap();
        for (checks_password, advice) in [(true, "add --certificates DIR"), (false, "127.0.0.1")] {
            let text = explain(&HostError::OpenMetrics { address, checks_password });
            assert!(text.starts_with("--metrics: ") && text.contains(advice), "{text}");
        }
    }

    #[test]
    fn an_unknown_own_name_needs_an_address_to_listen_on() {
        let (address, why) = ("db1:7001".into(), "timed out".into());
        let error = HostError::OwnAddress(kvraft_host::AddressError::NotFound { address, why });
        assert!(explain(&error).contains("Use --listen"));
    }
}
