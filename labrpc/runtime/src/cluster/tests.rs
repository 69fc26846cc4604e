mod passwords;

use super::*;
use crate::error::Remedy;
use crate::journal::power_cuts::{Recorded, Recorder, new_folder};
use crate::journal::{Journal, Options};
use labrpc::{Persister, Rng};
use tempfile::TempDir;

const LIST: [&str; 3] = ["a:1", "b:1", "c:1"];

fn servers() -> Vec<String> {
    LIST.map(str::to_string).to_vec()
}

fn load(folder: &TempDir, me: u16) -> Cluster {
    Cluster::load(folder.path(), me, &servers(), || 6).unwrap()
}

/// Returns three servers that haven't heard from each other, and their folders.
fn new_servers() -> ([TempDir; 3], [Cluster; 3]) {
    let folders = [(); 3].map(|()| TempDir::new().unwrap());
    let servers = load_all(&folders);
    (folders, servers)
}

/// Returns the three servers of a complete cluster, and their folders.
fn complete_cluster() -> ([TempDir; 3], [Cluster; 3]) {
    let (folders, mut servers) = new_servers();
    talk(&mut servers.each_mut()).unwrap();
    (folders, servers)
}

fn load_all(folders: &[TempDir; 3]) -> [Cluster; 3] {
    [0, 1, 2].map(|me| load(&folders[usize::from(me)], me))
}

/// Returns a folder for a server that has lost its own.
fn prepared() -> TempDir {
    let folder = TempDir::new().unwrap();
    mark_rejoining(folder.path()).unwrap();
    folder
}

/// Lets these servers talk to each other until nothing changes.
fn talk(clusters: &mut [&mut Cluster]) -> Result<(), String> {
    let text = |error: Error| error.to_string();
    let mut has_changed = true;
    while has_changed {
        has_changed = false;
        for to in 0..clusters.len() {
            for from in (0..clusters.len()).filter(|&from| from != to) {
                let hello = clusters[from].hello(clusters[to].me);
                clusters[to].check(&hello)?;
                clusters[to].check_own_folder(&hello).map_err(text)?;
                has_changed |=
                    clusters[to].on_hello(hello.from, hello.membership, || 7).map_err(text)?;
            }
        }
    }
    Ok(())
}

#[test]
fn a_cluster_is_created_when_all_servers_are_there() {
    let (folders, [mut a, mut b, mut c]) = new_servers();
    talk(&mut [&mut a, &mut b]).unwrap();
    assert_eq!((a.membership, b.membership), (Membership::None, Membership::None));
    assert_eq!(a.missing(), ["c:1"]);
    talk(&mut [&mut a, &mut b, &mut c]).unwrap();
    for (me, server) in [a, b, c].iter().enumerate() {
        assert_eq!(server.membership, Membership::Complete(BEGAN_EMPTY | 7));
        // It needs no other server from now on.
        assert!(load(&folders[me], me as u16).is_complete());
    }
}

#[test]
fn an_interrupted_creation_goes_on() {
    let (folders, [mut a, mut b, c]) = new_servers();
    a.on_hello(1, Membership::None, || 7).unwrap();
    a.on_hello(2, Membership::None, || 7).unwrap();
    b.on_hello(2, Membership::None, || 8).unwrap();
    b.on_hello(0, a.membership, || 8).unwrap();
    assert_eq!(a.membership, Membership::Joined(BEGAN_EMPTY | 7));
    assert_eq!(b.membership, Membership::Joined(BEGAN_EMPTY | 7));
    drop((a, b, c));
    let [mut a, mut b, mut c] = load_all(&folders);
    talk(&mut [&mut a, &mut b]).unwrap();
    assert!(!a.is_complete() && !b.is_complete(), "the third server doesn't have the id");
    talk(&mut [&mut a, &mut b, &mut c]).unwrap();
    assert!(a.is_complete() && b.is_complete() && c.is_complete());
}

#[test]
fn a_power_cut_undoes_no_step_of_the_creation() {
    let recorded = Recorded::new(new_folder(), Options::default(), Rng::new(1));
    let mut cluster = Cluster::load(recorded.path(), 0, &servers(), || 6).unwrap();
    let (none, joined) = (Membership::None, Membership::Joined(BEGAN_EMPTY | 7));
    for (server, theirs) in [(1, none), (2, none), (1, joined), (2, joined)] {
        let before = cluster.membership;
        cluster.on_hello(server, theirs, || 7).unwrap();
        let after = cluster.membership;
        for folder in recorded.after_power_cuts() {
            assert!([before, after].contains(&load(&folder, 0).membership));
        }
        for _ in 0..20 {
            recorded.with_recorder(Recorder::cut_power);
        }
        for folder in recorded.after_power_cuts() {
            assert_eq!(load(&folder, 0).membership, after);
        }
    }
    assert!(cluster.is_complete());
}

#[test]
fn all_servers_of_a_new_cluster_begin_with_the_same_backup() {
    let create = |backups: [Option<u32>; 3]| {
        let folders = [(); 3].map(|()| TempDir::new().unwrap());
        for (folder, backup) in folders.iter().zip(backups) {
            backup.inspect(|id| mark_restored(folder.path(), *id).unwrap());
        }
        let mut servers = load_all(&folders);
        talk(&mut servers.each_mut()).map(|()| servers[0].membership)
    };
    let random = 7; // See `talk`.
    assert_eq!(create([Some(5); 3]), Ok(Membership::Complete(RESTORED | 5 << 32 | random)));
    for backups in [[Some(5), Some(6), Some(5)], [None, Some(5), Some(5)], [Some(5), None, None]] {
        let why = create(backups).unwrap_err();
        assert!(why.contains("same file"), "{backups:?}: {why}");
    }
}

#[test]
fn an_old_copy_of_a_folder_is_refused_by_all() {
    let (folders, [mut a, mut b, old]) = complete_cluster();
    a.disown(2).unwrap();
    // A full disk can't store that, but the servers must not refuse each other.
    fs::create_dir(folders[1].path().join("cluster.new")).unwrap();
    b.check(&a.hello(1)).unwrap();
    assert!(b.has_later_folder(&old.hello(1)));
    fs::remove_dir(folders[1].path().join("cluster.new")).unwrap();
    b.folders[2] = 0;
    b.check(&a.hello(1)).unwrap();
    for server in [&mut a, &mut b, &mut load(&folders[1], 1)] {
        assert!(server.check(&old.hello(0)).unwrap_err().contains("another directory"));
        let why = old.check_own_folder(&server.hello(2)).unwrap_err().to_string();
        assert!(why.contains("old copy"), "{why}");
    }
}

/// Returns a server that was added to the cluster of `founder`, and its folder.
fn added(founder: &Cluster, me: u16) -> (TempDir, Cluster) {
    let folder = TempDir::new().unwrap();
    let identity = Identity::added(founder.id().unwrap(), servers(), me, "d:1".into());
    identity.write(folder.path()).unwrap();
    let cluster = load(&folder, me);
    (folder, cluster)
}

#[test]
fn an_old_copy_of_an_added_server_is_refused_after_a_restart() {
    let (folders, [mut a, b, _]) = complete_cluster();
    let ((old_folder, old), (_folder, successor)) = (added(&a, 3), added(&a, 4));
    a.disown(3).unwrap();
    let mut a = load(&folders[0], 0);
    assert!(a.check(&old.hello(0)).unwrap_err().contains("another directory"));
    assert_eq!(a.hello(3).news, Some(News::OldCopy));
    assert_eq!(b.new_old_copies(&a.hello(1)), [3]);
    a.check(&successor.hello(0)).unwrap();
    let [old, first] = [&old_folder, &folders[0]].map(|it| Identity::read(it.path()).unwrap());
    assert!(old.is_outdated(&first) && !first.is_outdated(&old));
}

#[test]
fn the_news_and_the_details_of_a_hello_follow_its_folders() {
    let (_folders, [a, ..]) = complete_cluster();
    for (hello, news) in [(a.hello(1), u32::MAX), (added(&a, 3).1.hello(1), 0)] {
        let mut bytes = Vec::new();
        hello.clone().encode_into(&mut bytes);
        let (fields, address) = labgob::decode_prefix::<Hello>(&bytes).unwrap();
        assert_eq!(fields.folders[..4], [0, 0, 0, news]);
        assert_eq!(address, hello.address.as_deref().unwrap_or_default().as_bytes());
        assert_eq!(Hello::decode(&bytes), Ok(hello));
    }
    let bytes = labgob::encode(&Hello { folders: vec![0, 0, 0, 0, 256], ..a.hello(1) });
    assert!(Hello::decode(&bytes).unwrap_err().contains("unreadable details"));
}

#[test]
fn a_hello_without_details_is_refused() {
    let (_folders, [a, ..]) = complete_cluster();
    let why = Hello::decode(&labgob::encode(&a.hello(1))).unwrap_err();
    assert_eq!(why, "server 1 has version 0.4.0 or earlier: upgrade it to 0.8.0 first");
}

/// Fills a folder as `kvraft restore` does.
fn restore(folder: &Path) -> Result<(), String> {
    fill_new_folder(folder, |folder| {
        let mut journal = Journal::open(folder, Options { segment_bytes: 256 }).unwrap();
        journal.save_state(b"state");
        journal.sync().unwrap();
        mark_restored(folder, 5).map_err(|error| error.to_string())
    })
}

#[test]
fn a_power_cut_leaves_no_folder_that_looks_ready() {
    let recorded = Recorded::new(new_folder(), Options::default(), Rng::new(1));
    restore(recorded.path()).unwrap();
    for _ in 0..20 {
        recorded.with_recorder(Recorder::cut_power);
    }
    let (mut empty, mut interrupted, mut ready) = (0, 0, 0);
    for folder in recorded.after_power_cuts() {
        match Cluster::load(folder.path(), 0, &servers(), || 6) {
            Ok(Cluster { restored: None, .. }) => {
                assert!(!Journal::exists(folder.path()).unwrap());
                empty += 1;
            }
            Ok(_) => {
                let journal = Journal::open(folder.path(), Options::default()).unwrap();
                assert_eq!(journal.state(), b"state");
                assert!(restore(folder.path()).unwrap_err().contains("isn't empty"));
                ready += 1;
                continue;
            }
            Err(why) => {
                assert!(why.to_string().contains("was interrupted"), "{why}");
                assert_eq!(why.remedy(), Some(&Remedy::PrepareAgain));
                assert!(!needs_journal(folder.path()));
                interrupted += 1;
            }
        }
        // Perhaps the user has put the backup there.
        let backup = folder.path().join("monday.backup");
        fs::write(&backup, "").unwrap();
        assert!(restore(folder.path()).unwrap_err().contains("isn't empty"));
        fs::remove_file(backup).expect("it is still there");
        restore(folder.path()).unwrap();
        assert!(load(&folder, 0).restored.is_some());
    }
    assert!(empty > 0 && interrupted > 5 && ready > 0, "{empty} {interrupted} {ready}");
}

#[test]
fn a_new_disk_can_be_filled() {
    let disk = TempDir::new().unwrap();
    fs::create_dir(disk.path().join("lost+found")).unwrap();
    for folder in [disk.path(), &disk.path().join("missing/folder")] {
        let existed = folder.exists();
        let why = fill_new_folder(folder, |folder| {
            fs::write(folder.join("part"), "").unwrap();
            Err("it is damaged".into())
        });
        assert_eq!(why, Err("it is damaged".into()));
        assert_eq!(folder.exists(), existed);
        restore(folder).unwrap();
    }
    assert!(disk.path().join("lost+found").exists());
}

/// Does what a server does that starts with an empty folder, and finds no others.
fn start_in_vain(folder: &Path) -> Journal {
    let journal = Journal::open(folder, Options { segment_bytes: 256 }).unwrap();
    Cluster::load(folder, 0, &servers(), || 6).unwrap();
    journal
}

#[test]
fn a_folder_can_be_filled_after_a_start_that_came_too_early() {
    let recorded = Recorded::new(new_folder(), Options::default(), Rng::new(1));
    let server = start_in_vain(recorded.path());
    assert!(restore(recorded.path()).unwrap_err().contains("another server is using"));
    drop(server);
    restore(recorded.path()).unwrap();
    // The power fails during the start, or while the folder is filled.
    for folder in recorded.after_power_cuts() {
        fs::create_dir(folder.path().join("lost+found")).unwrap();
        if !Cluster::load(folder.path(), 0, &servers(), || 6).is_ok_and(|it| it.restored.is_some())
        {
            restore(folder.path()).unwrap();
        }
        assert_eq!(start_in_vain(folder.path()).state(), b"state");
    }
}

#[test]
fn a_folder_with_any_trace_of_use_is_not_filled() {
    let vote_and_lose = |folder: &Path, name| {
        let mut journal = start_in_vain(folder);
        journal.save_state(b"voted");
        journal.sync().unwrap();
        fs::remove_file(folder.join(name)).unwrap();
    };
    let add = |folder: &Path, name| fs::write(folder.join(name), "").unwrap();
    let changes: [&dyn Fn(&Path); 8] = [
        &|folder| vote_and_lose(folder, "synced"),
        &|folder| vote_and_lose(folder, "segment-00000001"),
        &|folder| start_in_vain(folder).raise_level(1),
        &|folder| drop(Cluster::load(folder, 0, &servers()[..1], || 6)),
        &|folder| add(folder, "segment-00000003"),
        &|folder| add(folder, "parts-00000001"),
        &|folder| add(folder, "logbook"),
        &|folder| fs::rename(folder.join("format"), folder.join("log")).unwrap(),
    ];
    for (number, change) in changes.iter().enumerate() {
        let folder = new_folder();
        start_in_vain(folder.path());
        change(folder.path());
        let files = || fs::read_dir(folder.path()).unwrap().count();
        let (before, why) = (files(), restore(folder.path()).unwrap_err());
        assert!(why.contains("isn't empty") && files() == before, "{number}: {why}");
    }
}

#[test]
fn a_folder_takes_host_names_in_any_spelling() {
    let (folders, _) = complete_cluster();
    let load = |list: [&str; 3]| Cluster::load(folders[0].path(), 0, &list.map(String::from), || 6);
    assert!(load(["A:1", "b.:1", "c:1"]).is_ok());
    for other in ["c:2", "c.lan:1", "cc:1"] {
        assert!(load(["a:1", "b:1", other]).unwrap_err().to_string().contains("can't be changed"));
    }
}

#[test]
fn a_server_that_has_lost_its_folder_stays_out() {
    for lost in 0..3 {
        let (_folders, servers) = complete_cluster();
        let other = &servers[(lost + 1) % 3];
        let mut back = load(&TempDir::new().unwrap(), lost as u16);
        let why = back.on_hello(other.me, other.membership, || 9).unwrap_err();
        assert!(why.to_string().contains("exists already"), "{why}");
        assert_eq!(why.remedy(), Some(&Remedy::Rejoin(back.folder().into())));
        assert_eq!(back.membership, Membership::None);
    }
}

#[test]
fn a_prepared_folder_replaces_a_lost_one_for_good() {
    let (folders, [mut a, mut b, mut old]) = complete_cluster();
    for _ in 0..2 {
        let folder = prepared();
        let mut new = load(&folder, 2);
        talk(&mut [&mut a, &mut new]).unwrap();
        assert!(!new.is_complete(), "it must hear from all others first");
        talk(&mut [&mut a, &mut b, &mut new]).unwrap();
        assert_eq!(new.membership, a.membership);
        for server in [&a, &b, &load(&folders[1], 1), &load(&folder, 2)] {
            assert_eq!(server.folders, new.folders);
        }
        assert!(new.folders[2] > old.folders[2]);
        // Neither side accepts the old folder again.
        let why = a.check(&old.hello(0)).unwrap_err();
        assert!(why.contains("another directory"), "{why}");
        let why = old.check_own_folder(&new.hello(2)).unwrap_err().to_string();
        assert!(why.contains("old directory"), "{why}");
        old = load(&folder, 2);
    }
}

#[test]
fn a_server_with_a_full_disk_stores_that_another_has_a_new_folder() {
    let ([full, _second, _lost], [mut a, mut b, _]) = complete_cluster();
    let recorded = Recorded::new(full, Options::default(), Rng::new(1));
    recorded.leave_free(0);
    let (folder, before) = (prepared(), a.folders.clone());
    let mut new = Cluster::load(folder.path(), 2, &servers(), || 6).unwrap();
    for other in [&a, &b] {
        new.on_hello(other.me, other.membership, || 123_456).unwrap();
    }
    talk(&mut [&mut a, &mut b, &mut new]).unwrap();
    for folder in recorded.after_power_cuts() {
        assert!([&before, &new.folders].contains(&&load(&folder, 0).folders));
    }
    for _ in 0..20 {
        recorded.with_recorder(Recorder::cut_power);
    }
    for folder in recorded.after_power_cuts() {
        assert_eq!(load(&folder, 0).folders, [0, 0, 123_457]);
    }
}

#[test]
fn a_prepared_folder_is_refused_if_others_have_lost_theirs() {
    let (_folders, [mut a, mut b, mut c]) = new_servers();
    let new_folders = [(); 3].map(|()| prepared());
    let mut new = load(&new_folders[0], 2);
    let why = talk(&mut [&mut new, &mut a, &mut b]).unwrap_err();
    assert!(why.contains("the cluster is new"), "{why}");
    talk(&mut [&mut a, &mut b, &mut c]).unwrap();
    let (mut second, mut third) = (load(&new_folders[1], 1), load(&new_folders[2], 2));
    let why = talk(&mut [&mut a, &mut second, &mut third]).unwrap_err();
    assert!(why.contains("can't take part again"), "{why}");
}

/// Only the first server hasn't learned yet that the cluster is complete.
#[test]
fn a_server_that_has_lost_its_folder_waits_for_all_others() {
    let (_folders, [mut a, mut b, mut c]) = new_servers();
    a.on_hello(1, Membership::None, || 7).unwrap();
    a.on_hello(2, Membership::None, || 7).unwrap();
    for _ in 0..2 {
        for (server, theirs) in [(0, a.membership), (2, c.membership)] {
            b.on_hello(server, theirs, || 8).unwrap();
        }
        for (server, theirs) in [(0, a.membership), (1, b.membership)] {
            c.on_hello(server, theirs, || 8).unwrap();
        }
    }
    assert!(!a.is_complete() && b.is_complete() && c.is_complete());
    // Now b and c can acknowledge writes. If c lost its folder and voted, a and c could elect a
    // leader without these writes.
    let mut back = load(&TempDir::new().unwrap(), 2);
    talk(&mut [&mut a, &mut back]).unwrap();
    assert_eq!(back.membership, Membership::None);
    let why = talk(&mut [&mut a, &mut back, &mut b]).unwrap_err();
    assert!(why.contains("exists already"), "{why}");
}

#[test]
fn refuses_another_list_another_number_and_another_cluster() {
    let folder = TempDir::new().unwrap();
    let mut one = Cluster::load(folder.path(), 0, &servers()[..1], || 6).unwrap();
    assert!(one.is_complete(), "a single server needs no other");
    let error = |me, servers: &[&str]| {
        let servers: Vec<String> = servers.iter().map(ToString::to_string).collect();
        Cluster::load(folder.path(), me, &servers, || 6).unwrap_err().to_string()
    };
    assert!(error(0, &LIST).contains("can't be changed"));
    assert!(error(1, &["a:1"]).contains("belongs to server 1"));
    let stranger = Hello { membership: Membership::Joined(9), ..one.hello(1) };
    assert!(one.check(&stranger).unwrap_err().contains("belongs to"));
    fs::write(folder.path().join("cluster"), "cluster 12").unwrap();
    assert!(error(0, &["a:1"]).contains("damaged"));
}
