//! Which servers take part, by their passwords.

use super::*;
use crate::access::{Access, Login, Side, Verdict};

const NONE: (Login, &str) = (Login::Open, "");
const OLD: (Login, &str) = (Login::Password, "old");
const NEW: (Login, &str) = (Login::Password, "new");
const USERS: (Login, &str) = (Login::Users, "old");

fn access((login, password): (Login, &str), may_weaken: bool) -> Access {
    let passwords = if login == Login::Open { Vec::new() } else { vec![password.to_string()] };
    Access { login, passwords: Arc::new(move || passwords.clone()), has_checksum: true, may_weaken }
}

/// Starts a server that has data, without TLS.
fn restart(folder: &TempDir, me: u16, login: (Login, &str)) -> Result<Cluster, Error> {
    let mut cluster = load(folder, me);
    cluster.set_access(access(login, false), false, true).map(|()| cluster)
}

/// Returns the servers of a cluster that has had this login from its first start.
fn founded_with(login: (Login, &str)) -> ([TempDir; 3], [Cluster; 3]) {
    let (folders, mut servers) = new_servers();
    for server in &mut servers {
        server.set_access(access(login, false), false, false).unwrap();
    }
    talk(&mut servers.each_mut()).unwrap();
    (folders, servers)
}

fn verdict(listener: &Cluster, caller: &Cluster) -> Verdict {
    let challenge = caller.challenge(listener.me, 1);
    let proof = caller.guard.record.keys.prove(&challenge, Side::Caller);
    listener.guard.record.keys.verify(&challenge, Side::Caller, &proof)
}

fn admit(listener: &Cluster, caller: &Cluster) -> Result<(), String> {
    let hello = caller.hello(listener.me);
    listener.check_not_weaker(&hello).map_err(|error| error.to_string())?;
    listener.check_password(&hello, verdict(listener, caller))
}

/// Lets each server look at the others, which must all accept each other.
fn review(servers: &mut [Cluster; 3]) {
    for me in 0..3 {
        let mut shown = Vec::new();
        for other in servers.iter().filter(|it| usize::from(it.me) != me) {
            admit(&servers[me], other).unwrap();
            let login = other.hello(me as u16).login();
            shown.push(Shown { login, verdict: verdict(&servers[me], other) });
        }
        let before = servers[me].guard.record.clone();
        servers[me].review_access(&before, &shown);
    }
}

/// Returns the hello that version 0.8.0 sends to the first server.
fn released_hello(sender: &Cluster, password: Option<&str>) -> Hello {
    let password = password.map(|it| crc32fast::hash(it.as_bytes()));
    Hello { details: Details { password, ..Details::default() }, ..sender.hello(0) }
}

/// Returns a second server that has nothing but this login.
fn stranger(login: (Login, &str)) -> Cluster {
    let (folders, _) = complete_cluster();
    restart(&folders[1], 1, login).unwrap()
}

#[test]
fn a_restart_has_no_weaker_access_unless_that_is_allowed() {
    let all =
        [(NONE, false), (NONE, true), (OLD, false), (OLD, true), (USERS, false), (USERS, true)];
    for (before, had_tls) in all {
        for (now, has_tls) in all {
            let (folders, _) = complete_cluster();
            let start = |login, has_tls, may_weaken| {
                load(&folders[0], 0).set_access(access(login, may_weaken), has_tls, true)
            };
            start(before, had_tls, false).unwrap();
            let is_weaker = now.0 < before.0 || had_tls && !has_tls;
            // A refused start changes nothing.
            for _ in 0..2 {
                let remedy = start(now, has_tls, false).err().and_then(|it| it.remedy().cloned());
                assert_eq!(remedy, is_weaker.then_some(Remedy::AllowWeakerAccess));
            }
            start(now, has_tls, true).unwrap();
            start(now, has_tls, false).expect("it need be allowed only once");
        }
    }
}

#[test]
fn a_rolling_restart_changes_the_login_and_then_only_the_new_one_counts() {
    for (from, to) in
        [(NONE, OLD), (OLD, NEW), (OLD, USERS), (NEW, USERS), (USERS, NEW), (OLD, NONE)]
    {
        let (folders, mut servers) = founded_with(from);
        for me in 0..3 {
            servers[me] = load(&folders[me], me as u16);
            servers[me].set_access(access(to, to.0 < from.0), false, true).unwrap();
            review(&mut servers);
            // A crash in between loses no key.
            servers[me] = restart(&folders[me], me as u16, to).unwrap();
            review(&mut servers);
        }
        let first = restart(&folders[0], 0, to).unwrap();
        assert!(first.guard.record.is_settled());
        let is_enough = to == NONE || from.1 == to.1;
        assert_eq!(admit(&first, &stranger(from)).is_ok(), is_enough, "{from:?} {to:?}");
    }
}

#[test]
fn a_server_that_was_down_during_two_changes_is_accepted() {
    let (folders, [_, _, third]) = founded_with(OLD);
    for login in [NEW, (Login::Password, "newest")] {
        let [mut first, second] =
            [0, 1].map(|me| restart(&folders[usize::from(me)], me, login).unwrap());
        let up = Shown { login: Some(login.0), verdict: verdict(&first, &second) };
        let down = Shown { login: None, verdict: Verdict::Unproven };
        first.review_access(&first.guard.record.clone(), &[up, down]);
        admit(&first, &third).unwrap();
    }
}

#[test]
fn a_new_cluster_needs_proofs_from_its_first_start() {
    for (login, why) in [(NONE, "has no password"), (NEW, "different passwords"), (USERS, "users")]
    {
        let (_folders, [mut a, mut b, _]) = new_servers();
        a.set_access(access(OLD, false), false, false).unwrap();
        b.set_access(access(login, false), false, false).unwrap();
        for result in [admit(&a, &b), admit(&b, &a)] {
            assert!(result.unwrap_err().contains(why));
        }
        assert!(!a.shows_checksum());
        let hello = released_hello(&b, Some("old"));
        assert!(a.check_password(&hello, Verdict::Unproven).unwrap_err().contains("no proof"));
    }
}

#[test]
fn an_upgraded_cluster_needs_proofs_once_all_members_have_given_one() {
    let (folders, _) = complete_cluster();
    let mut servers = [0, 1, 2].map(|me| restart(&folders[usize::from(me)], me, OLD).unwrap());
    let hello = released_hello(&servers[2], Some("old"));
    let accepts_released = |it: &Cluster| it.check_password(&hello, Verdict::Unproven).is_ok();
    let shown = [Verdict::SamePassword, Verdict::Unproven];
    let shown = shown.map(|verdict| Shown { login: Some(Login::Password), verdict });
    servers[0].review_access(&servers[0].guard.record.clone(), &shown);
    assert!(accepts_released(&servers[0]) && servers[0].shows_checksum());
    review(&mut servers);
    let first = restart(&folders[0], 0, OLD).unwrap();
    assert!(!accepts_released(&first) && !first.shows_checksum());

    // A rollback needs the option, or certificates.
    servers[0].set_access(access(OLD, true), false, true).unwrap();
    review(&mut servers);
    assert!(accepts_released(&servers[0]));
    servers[0].set_access(access(OLD, false), true, true).unwrap();
    review(&mut servers);
    assert!(accepts_released(&servers[0]));
    let hello = released_hello(&servers[2], None);
    assert!(servers[0].check_password(&hello, Verdict::Unproven).is_err());
}

#[test]
fn the_first_start_after_an_upgrade_has_no_weaker_login_than_the_other_servers() {
    for (own, theirs) in [(NONE, "old"), (NONE, "users"), (OLD, "users")] {
        let (folders, [_, b, _]) = complete_cluster();
        let hello = released_hello(&b, Some(theirs));
        for _ in 0..2 {
            let error = restart(&folders[0], 0, own).unwrap().check_not_weaker(&hello).unwrap_err();
            assert_eq!(error.remedy(), Some(&Remedy::AllowWeakerAccess));
        }
        // Once a majority has had this login, a stronger one is the start of a rolling restart.
        let mut a = restart(&folders[0], 0, own).unwrap();
        let shown = [Some(own.0), None].map(|login| Shown { login, verdict: Verdict::Unproven });
        a.review_access(&a.guard.record.clone(), &shown);
        restart(&folders[0], 0, own).unwrap().check_not_weaker(&hello).unwrap();
    }
}

#[test]
fn only_a_new_server_needs_the_present_password() {
    let (folders, _) = founded_with(OLD);
    let mut a = restart(&folders[0], 0, NEW).unwrap();
    // Both sides must agree, or one would send data to the other.
    let agree = |one: &Cluster, other: &Cluster| {
        assert_eq!(admit(one, other).is_ok(), admit(other, one).is_ok());
        admit(one, other)
    };
    let start = |mut cluster: Cluster, login| {
        cluster.set_access(access(login, false), false, false).unwrap();
        cluster
    };
    for (login, why) in [(NONE, "has no password"), (OLD, "different passwords"), (NEW, "")] {
        let ((_folder, learner), empty) = (added(&a, 3), prepared());
        for new in [learner, load(&empty, 2)] {
            let result = agree(&a, &start(new, login));
            assert!(result.map_or_else(|it| it.contains(why) && login != NEW, |()| login == NEW));
        }
    }
    // It is enough if one side knows of the promotion, or of the removal.
    let (_folder, learner) = added(&a, 3);
    let mut learner = start(learner, OLD);
    learner.voters = vec![0, 1, 3];
    agree(&a, &learner).unwrap();
    a.voters = std::mem::take(&mut learner.voters);
    agree(&a, &learner).unwrap();
    a.voters.clear();
    a.roster = Roster { committed: vec![0, 1, 2], highest: Some(3), ..Roster::default() };
    agree(&a, &learner).unwrap();
}

#[test]
fn a_single_server_that_has_begun_anew_beside_its_cluster_never_starts_again() {
    let load = |folder: &TempDir| Cluster::load(folder.path(), 0, &servers()[..1], || 6);
    for has_data in [false, true] {
        let folder = TempDir::new().unwrap();
        let mut founder = load(&folder).unwrap();
        founder.set_access(access(OLD, false), false, false).unwrap();
        let (membership, news) = (Membership::Complete(7), Some(News::HasList));
        let hello = Hello { from: 1, membership, news, ..founder.hello(0) };
        if has_data {
            let result = founder.check_not_founded_again(&hello, Verdict::Unproven, true);
            result.expect("a stranger can't stop it");
        }
        let result = founder.check_not_founded_again(&hello, Verdict::SamePassword, has_data);
        for error in [result.unwrap_err(), load(&folder).unwrap_err()] {
            assert!(error.to_string().contains("has begun a new one"), "{error}");
        }
        assert_eq!(fill_new_folder(folder.path(), |_| Ok(())).is_ok(), !has_data);
    }
}

/// Without certificates, a server of 0.8.0 can't show that it has the password.
#[test]
fn a_new_server_accepts_version_0_8_0_only_with_certificates() {
    let (_folders, [a, b, _]) = complete_cluster();
    let hello = released_hello(&b, Some("old"));
    for has_tls in [false, true] {
        let (_folder, learner) = added(&a, 3);
        let empty = prepared();
        for mut new in [learner, load(&empty, 2)] {
            new.set_access(access(OLD, false), has_tls, false).unwrap();
            assert_eq!(new.check_password(&hello, Verdict::Unproven).is_ok(), has_tls);
        }
    }
}
