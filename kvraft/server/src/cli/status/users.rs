//! Finds servers whose users differ, or whose users file is invalid. Clients would notice that only
//! after a failover or a restart.

use super::cluster::Cluster;
use crate::access::Access;
use crate::admin::client::{number, parse_info};
use crate::cli::client::Servers;
use std::collections::BTreeMap;

/// Returns a sentence for each problem.
pub(crate) fn problems(clusters: &[Cluster], access: &Access) -> Result<Vec<String>, String> {
    let (mut problems, mut checksums) = (Vec::new(), Vec::new());
    for (server, info) in clusters.iter().flat_map(|it| &it.states) {
        let Ok(info) = info else { continue };
        if number(info, "users_file_invalid") == Some(1) {
            problems.push(format!(
                "{server} can't use its users file, so it keeps its old users, and would fail to \
                 start. Its log says why"
            ));
        }
        checksums.push((server.clone(), number(info, "users_checksum")));
    }
    if let Some(sets) = describe_difference(&checksums) {
        problems.push(format!("the users differ between {sets}. Give all the same users file"));
    } else if checksums.len() > 1 && access.password()?.is_some() {
        let servers = checksums.into_iter().filter(|it| it.1.is_some()).map(|it| it.0).collect();
        let checksums = Servers::new(servers, access.clone()).each(|answer| {
            let text = answer.ok()?.1.command(&["INFO", "users"]).ok()??;
            number(&parse_info(&text), "passwords_checksum")
        })?;
        problems.extend(describe_difference(&checksums).map(|sets| {
            format!("the passwords differ between {sets}. Give all the same users file")
        }));
    }
    Ok(problems)
}

/// Lists the servers by their checksums, if there are several.
fn describe_difference(checksums: &[(String, Option<u64>)]) -> Option<String> {
    let mut sets = BTreeMap::<u64, Vec<&str>>::new();
    for (server, checksum) in checksums {
        if let Some(checksum) = checksum {
            sets.entry(*checksum).or_default().push(server);
        }
    }
    let sets: Vec<_> = sets.values().map(|it| it.join(",")).collect();
    (sets.len() > 1).then(|| sets.join(" and "))
}
