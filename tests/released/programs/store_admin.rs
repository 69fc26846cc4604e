//! A program that changes the groups of its store, with `kvraft-server` 0.8.0. The private
//! functions are only type-checked.

use kvraft_server::admin::{Change, Error, ErrorKind, JoinOptions, StoreAdmin};
use kvraft_server::admin::{Group, GroupId, Layout, Plan, Standing};
use kvraft_server::admin::{SLOTS, Slot, slot_of, slot_of_database};
use kvraft_server::{Running, serve::Serve};
use std::path::Path;
use std::time::Duration;

const LIMIT: Duration = Duration::from_secs(300);

pub fn a_group_joins_and_leaves(folder: &Path, first: &str, second: &str) -> Result<(), Error> {
    let start = |address, name| Running::start_store(&Serve::new(1, &[address], folder.join(name)));
    let _servers = [start(first, "first").unwrap(), start(second, "second").unwrap()];
    let admin = StoreAdmin::new([first]).timeout(LIMIT).speed(100_000_000);
    assert_eq!(admin.plan()?, None);
    assert_eq!(admin.balance().unwrap_err().kind(), &ErrorKind::NoGroups);

    let joined: Change = admin.join([second], JoinOptions::default().whole().force())?;
    assert_eq!((joined.joined_group(), &joined.previous), (Some(2), &None));
    let plan: Plan = admin.wait(&joined, LIMIT)?;
    let Group { id, number, servers, standing, .. } = &plan.groups[1];
    assert_eq!((plan.layout(), *number, *standing), (Layout::Whole, 2, Standing::Stays));
    assert_eq!(servers, &[second]);

    let moved = admin.move_databases(&[0], 2)?;
    let owner: &GroupId = moved.plan.wishes.get(slot_of_database(0));
    assert_eq!(owner, id);
    let outside: [Slot; 2] = [slot_of(b"key"), SLOTS + 1];
    let error = admin.move_slots([outside[0]..outside[1]], 1).unwrap_err();
    assert_eq!(error.kind(), &ErrorKind::Invalid);

    assert_eq!(admin.wait(&admin.leave(&[2])?, LIMIT)?.groups.len(), 1);
    Ok(())
}

fn join_with_a_login(admin: StoreAdmin) -> Result<Change, Box<dyn std::error::Error>> {
    let admin = admin.certificates("certificates").password("secret").allow_plain();
    Ok(admin.join(vec!["db4:7001".to_string()], JoinOptions::default().split())?)
}

fn advice(error: &Error) -> &'static str {
    match error.kind() {
        ErrorKind::Unavailable | ErrorKind::StillMoving => "try again",
        ErrorKind::Invalid | ErrorKind::Denied => "correct the settings",
        ErrorKind::NeedsLayout | ErrorKind::BreaksClients => "ask the clients' owners",
        ErrorKind::Undone | ErrorKind::GroupLost => "stop no server",
        _ => "read the message",
    }
}
