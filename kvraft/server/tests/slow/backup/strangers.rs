//! Lists of addresses that lead to another cluster.

use crate::groups::expect_soon;
use crate::machine::{KillOnDrop, Machine, fails, succeeds};

#[test]
fn each_command_refuses_the_addresses_of_two_clusters() {
    let machine = Machine::new();
    let _servers = [1, 2].map(|number| KillOnDrop(machine.start_group(number, &[])));
    for number in [1, 2] {
        expect_soon(machine.port(number), "DEL nothing", "0");
    }
    let [one, other, free] = [1, 2, 3].map(|number| machine.address(number));
    let file = machine.path("file");
    for command in [
        format!("backup {file} --verify"),
        format!("add {free} {file} --cluster"),
        "remove 1 --cluster".into(),
        "lead 1 --cluster".into(),
        "shrink".into(),
        format!("join {other} --store"),
        "move 0-9 --to 1 --store".into(),
        "leave 1 --store".into(),
        "balance --store".into(),
        format!("import {free} --cluster"),
        format!("export {free} --cluster"),
    ] {
        fails(&format!("{command} {one},{other}"), "is of another cluster");
    }
    let error = replicated::Admin::new([&one, &other]).members().unwrap_err();
    assert!(error.to_string().contains("is of another cluster"), "{error}");
    fails(&format!("backup {file} {free},{},{other}", machine.address(4)), "may be of another");
    let mostly_silent =
        [free.clone(), machine.address(4), format!("localhost:{}", machine.port(2))];
    fails(&format!("backup {file} {}", mostly_silent.join(",")), "may be of another");
    assert!(!machine.client(2).text("INFO disk").contains("backup_age"));
    succeeds(&format!("backup {file} {free},{other}"), "");
}

#[test]
fn a_backup_takes_the_groups_of_only_one_store() {
    let (machine, other) = (Machine::new(), Machine::new());
    let _servers = [&machine, &other].map(|it| it.two_groups().map(KillOnDrop));
    let backup = format!("backup {} {}", machine.path("file"), machine.address(1));
    fails(&format!("{backup},{}", other.address(2)), "is of another cluster");
    succeeds(&format!("{backup},{}", machine.address(2)), "");
}
