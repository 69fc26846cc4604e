//! What the shard master knows of its clients, and what a deposed leader may answer.

use crate::courier::Courier;
use crate::suites::background::{Background, repair, set_links};
use crate::suites::sessions::connect;
use crate::suites::sessions::late_acks::{LateAcks, Pending};
use crate::suites::sessions::target::{STOPPED, Source, Target};
use harness::property::{NoProgress, Unsafe};
use harness::run::Testbed;
use harness::script::Task;
use harness::shard_cluster::{Admin, ShardLab};
use harness::{Failure, Outcome, ensure, fail};
use labrpc::{Network, NodeId};
use shardmaster::{ConfigNum, Gid, Op, Reply, Shard};

const QUERY: Op = Op::Query { num: None };

pub(super) fn join(gid: u64) -> Op {
    Op::Join { groups: [(Gid::new(gid), vec![NodeId::new(1_000 + gid as u16)])].into() }
}

pub(super) fn leave(gid: u64) -> Op {
    Op::Leave { gids: vec![Gid::new(gid)] }
}

fn move_to(gid: u64) -> Op {
    Op::Move { shard: Shard::new(0), gid: Gid::new(gid) }
}

/// Returns an operation of each kind. After [`undo`], each change makes a configuration.
fn operations() -> [Op; 4] {
    [QUERY, join(3), leave(4), move_to(2)]
}

/// Undoes the changes of [`operations`]. Returns the number of the latest configuration.
async fn undo(lab: &ShardLab, checker: Admin) -> Outcome<ConfigNum> {
    for op in [leave(3), join(4), move_to(1)] {
        lab.ask(checker, op).await;
    }
    Ok(lab.query(checker, None).await?.num)
}

fn start(lab: &ShardLab, admin: Admin, op: Op) -> Task<Reply> {
    lab.fork(|lab| async move { lab.ask(admin, op).await })
}

/// Reads the latest configuration, and checks all replies so far. `story` says what has happened.
async fn check_replies(lab: &ShardLab, checker: Admin, story: &str) -> Outcome {
    lab.query(checker, None).await?;
    let outcome = lab.cluster().check_histories();
    outcome.map_err(|it| Failure { facts: format!("{story}.\n{}", it.facts), ..it })
}

/// Makes the groups join that [`operations`] need.
async fn prepare(lab: &ShardLab, checker: Admin) -> Outcome {
    lab.change(checker, join(1)).await?;
    lab.change(checker, join(2)).await.map(drop)
}

/// The scripts that part 4X runs too, on a master without groups.
pub(in crate::suites) async fn repeat_and_replace(lab: &ShardLab, checker: Admin) -> Outcome {
    prepare(lab, checker).await?;
    repeat_requests(lab, checker, Source::Log).await?;
    repeat_requests(lab, checker, Source::Restart).await?;
    replace_entries(lab, checker).await
}

pub(super) async fn repeated_requests_4ax(lab: ShardLab) -> Outcome {
    let checker = lab.admin();
    prepare(&lab, checker).await?;
    repeat_requests(&lab, checker, Source::Log).await?;
    repeat_requests(&lab, checker, Source::Restart).await?;
    for (op, opposite) in [(join(3), leave(3)), (leave(4), join(4)), (move_to(2), move_to(1))] {
        undo(&lab, checker).await?;
        log_twice(&lab, &op, &opposite).await?;
        // Now the first copy is invalid or has no effect, and the second would have one.
        log_twice(&lab, &opposite, &op).await?;
    }
    Ok(())
}

/// Gives the leader a request, another client's opposite one, and the first again, before it can
/// commit any.
async fn log_twice(lab: &ShardLab, op: &Op, opposite: &Op) -> Outcome {
    let admins = [lab.admin(), lab.admin()];
    for admin in admins {
        lab.query(admin, None).await?;
    }
    let courier = Courier::between(lab, &[vec![admins[0].id, admins[1].id], lab.masters()]);
    let call = start(lab, admins[0], op.clone());
    lab.sleep_ms(20).await;
    let first = courier.take();
    let other_call = start(lab, admins[1], opposite.clone());
    lab.sleep_ms(20).await;
    for messages in [&first, &courier.take(), &first] {
        courier.deliver(messages);
    }
    courier.release();
    call.await;
    other_call.await;
    let story = "a request reached the leader twice before it was committed. A server must look \
                 for repeats when it applies an entry, and remember each kind of reply";
    check_replies(lab, admins[1], story).await
}

pub(super) async fn deposed_leader_4ax(lab: ShardLab) -> Outcome {
    let checker = lab.admin();
    prepare(&lab, checker).await?;
    replace_entries(&lab, checker).await?;
    ask_deposed_leader(&lab, checker).await?;
    replace_and_lead_again(&lab, checker).await?;
    replace_by_old_copies(&lab, checker).await?;
    // A new leader hasn't applied its log yet.
    for _ in 0..3 {
        lab.masters().into_iter().for_each(|server| lab.restart(server));
        let calls = [(); 4].map(|()| start(&lab, lab.admin(), QUERY));
        for call in calls {
            call.await;
        }
    }
    query_before_late_acks(&lab, checker).await
}

/// Lets a query arrive at a deposed leader before each kind of [late acknowledgement](LateAcks).
async fn query_before_late_acks(lab: &ShardLab, checker: Admin) -> Outcome {
    let [early, late] = [lab.admin(), lab.admin()];
    for (round, pending) in (0..).zip(Pending::ALL) {
        // These queries tell the clients which server leads.
        for admin in [early, late] {
            lab.query(admin, None).await?;
        }
        let mut acks = LateAcks::hold(lab, &lab.masters(), pending).await?;
        let early_call = match pending {
            Pending::Read => Some(start(lab, early, QUERY)),
            Pending::Write => Some(start(lab, early, join(200))),
            Pending::Heartbeat | Pending::Noop { .. } => None,
        };
        if early_call.is_some() {
            acks.admit(early.id).await;
        }
        acks.depose(checker.id).await?;
        lab.change(checker, join(201 + round)).await?;
        let query = start(lab, late, QUERY);
        acks.admit(late.id).await;
        acks.deliver().await;
        if let Some(call) = early_call {
            call.await;
        }
        query.await;
        check_replies(lab, checker, &pending.story()).await?;
    }
    Ok(())
}

/// A leader's entries are replaced, and it leads again before it applies their indexes.
async fn replace_and_lead_again(lab: &ShardLab, checker: Admin) -> Outcome {
    let admins = [(); 6].map(|()| lab.admin());
    for admin in admins {
        lab.query(admin, None).await?;
    }
    let old = Target::leader(lab, &lab.masters()).await?;
    old.fall_behind();
    let mut calls = Vec::new();
    for admin in admins {
        lab.world(|world| world.set_drift(admin.id, STOPPED));
        calls.push(start(lab, admin, join(100 + admin.number)));
    }
    let new = Target::leader(lab, &old.others).await?;
    // The rival's next request has the same number as those that wait.
    let rival = lab.admin();
    connect(lab, &[rival.id], &[old.id], false);
    lab.query(rival, None).await?;
    // Only the old leader gets the next entry, so it wins the next election.
    new.lose_followers();
    calls.push(start(lab, rival, join(99)));
    lab.sleep_ms(30).await;
    connect(lab, &[new.id], &[old.id], true);
    let last_entry = |server| lab.status(server).map(|it| it.last);
    lab.note_reached(lab.poll(1, 1_000, || last_entry(old.id) == last_entry(new.id)).await);
    lab.crash(new.id);
    old.catch_up().await;
    new.regain_followers();
    lab.query(lab.admin(), None).await?;
    lab.restart(new.id);
    connect(lab, &[rival.id], &[old.id], true);
    for admin in admins {
        lab.world(|world| world.set_drift(admin.id, 0));
    }
    for call in calls {
        call.await;
    }
    let story = "a leader's entries were replaced, and it led again before it applied their \
                 indexes. It must check that an entry has the waiting clerk's ID and number";
    check_replies(lab, checker, story).await
}

/// Copies of a client's previous request take the index of its next one.
async fn replace_by_old_copies(lab: &ShardLab, checker: Admin) -> Outcome {
    let (admin, first) = (lab.admin(), lab.admin());
    lab.query(first, None).await?;
    let old = Target::leader(lab, &lab.masters()).await?;
    let courier = Courier::between(lab, &[vec![admin.id], old.others.clone()]);
    set_links(lab, &[admin.id], &[old.id], false);
    let query = start(lab, admin, QUERY);
    lab.sleep_ms(1_800).await;
    set_links(lab, &[admin.id], &[old.id], true);
    query.await;
    let mut copies = courier.take();
    copies.truncate(12);

    old.fall_behind();
    connect(lab, &[first.id], &old.others, false);
    // The successor's first entry may be its own.
    let first_call = start(lab, first, QUERY);
    lab.sleep_ms(20).await;
    let call = start(lab, admin, join(98));
    Target::leader(lab, &old.others).await?;
    courier.deliver(&[&copies[..], &copies].concat());
    old.catch_up().await;
    courier.release();
    connect(lab, &[first.id], &old.others, true);
    first_call.await;
    call.await;
    let story = "a client's earlier request took the index of its next one. A server must check \
                 that an entry has the waiting clerk's ID and number";
    check_replies(lab, checker, story).await
}

/// Sends requests to a deposed leader that change nothing in its old state, so that it may answer
/// them without the log.
async fn ask_deposed_leader(lab: &ShardLab, checker: Admin) -> Outcome {
    let next = undo(lab, checker).await?.next();
    let ops = [QUERY, Op::Query { num: Some(next) }, leave(3), join(4), move_to(1)];
    let admins = ops.each_ref().map(|_| lab.admin());
    for admin in admins {
        lab.query(admin, None).await?;
    }
    let target = Target::leader(lab, &lab.masters()).await?;
    target.fall_behind();
    connect(lab, &[checker.id], &[target.id], false);
    for op in operations() {
        lab.ask(checker, op).await;
    }
    for (admin, op) in admins.into_iter().zip(ops) {
        lab.ask(admin, op).await;
    }
    connect(lab, &[checker.id], &[target.id], true);
    target.catch_up().await;
    let story = "clients asked a leader that had been replaced. Each request must go through the \
                 log, also a query, and one that seems to be invalid or to change nothing";
    check_replies(lab, checker, story).await
}

pub(super) async fn unreliable_4ax(lab: ShardLab) -> Outcome {
    lab.set_network(Network::unreliable().with_late_messages());
    let clients = Background::start(&lab, 1..=3, |gid, stop| {
        let (lab, admin) = (lab.clone(), lab.admin());
        async move {
            while !stop.get() {
                for op in [join(gid), QUERY, move_to(gid), leave(gid), QUERY] {
                    lab.ask(admin, op).await;
                    lab.sleep_between(0..200).await;
                }
            }
        }
    });
    let masters = lab.masters();
    for round in 0..6 {
        lab.sleep_between(1_000..2_000).await;
        let leader = lab.leader_of(&masters);
        for &server in &masters {
            if round % 3 == 2 || leader == Some(server) {
                lab.restart(server);
            }
        }
    }
    repair(&lab, &masters);
    clients.stop().await;
    Ok(())
}

/// Does for the master what [`Repeaters`] do for a store.
///
/// [`Repeaters`]: crate::suites::sessions::repeats::Repeaters
async fn repeat_requests(lab: &ShardLab, checker: Admin, source: Source) -> Outcome {
    let masters = lab.masters();
    let target = Target::follower(lab, &masters).await?;
    let (mut admins, mut ids, mut calls) = (Vec::new(), Vec::new(), Vec::new());
    // A copy of each client's first request stays in the network. Its second gets no reply.
    for (late, unanswered) in [
        (QUERY, QUERY),
        (QUERY, join(3)),
        (join(3), leave(4)),
        (leave(4), move_to(2)),
        (move_to(2), move_to(2)),
    ] {
        let admin = lab.admin();
        undo(lab, checker).await?;
        let call = start(lab, admin, late);
        target.hold(&[admin.id]).await;
        call.await;
        let before = undo(lab, checker).await?;
        set_links(lab, &masters, &[admin.id], false);
        calls.push(start(lab, admin, unanswered.clone()));
        lab.sleep_ms(30).await;
        if unanswered != QUERY {
            wait_for_change(lab, checker, before).await?;
        }
        set_links(lab, &[admin.id], &masters, false);
        admins.push(admin);
        ids.push(admin.id);
    }
    let before = undo(lab, checker).await?;
    target.lead(source).await?;
    target.release(&ids);
    target.serve(&ids, &calls, &masters).await;
    // The history shows whether the replies are right.
    for call in calls {
        call.await;
    }
    let after = lab.query(checker, None).await?.num;
    ensure!(
        after == before,
        Unsafe::ExactlyOnce,
        "{} of the master {}, became the leader, and got requests that had been executed long \
         before. Now the latest configuration is {after} instead of {before}. Likely cause: {}",
        target.id,
        source.text(),
        source.likely_cause()
    );
    for (admin, op) in admins.into_iter().zip(operations()) {
        lab.ask(admin, op).await;
    }
    lab.query(checker, None).await?;
    Ok(())
}

async fn wait_for_change(lab: &ShardLab, checker: Admin, before: ConfigNum) -> Outcome {
    for _ in 0..100 {
        if lab.query(checker, None).await?.num > before {
            return Ok(());
        }
        lab.sleep_ms(100).await;
    }
    fail!(
        NoProgress::Progress,
        "a client has asked for a change for 10 s, but {before} is still the latest"
    )
}

/// A leader that is cut off proposes an operation of each kind. It then applies other entries at
/// their indexes, while the clients still wait.
async fn replace_entries(lab: &ShardLab, checker: Admin) -> Outcome {
    let admins = operations().map(|_| lab.admin());
    let ids = admins.map(|admin| admin.id);
    undo(lab, checker).await?;
    // These queries tell the clients which server leads.
    for admin in admins {
        lab.query(admin, None).await?;
    }
    let target = Target::leader(lab, &lab.masters()).await?;
    target.fall_behind();
    connect(lab, &ids, &target.others, false);
    let mut calls = Vec::new();
    for (admin, op) in admins.into_iter().zip(operations()) {
        calls.push(start(lab, admin, op));
    }
    lab.sleep_ms(50).await;
    for gid in 5..10 {
        lab.change(checker, join(gid)).await?;
    }
    target.catch_up().await;
    connect(lab, &ids, &target.others, true);
    for call in calls {
        call.await;
    }
    let groups = lab.query(checker, None).await?.groups;
    ensure!(
        groups.contains_key(&Gid::new(3)) && !groups.contains_key(&Gid::new(4)),
        Unsafe::LostEntry,
        "g3 has joined and g4 has left, but the groups are {:?}. {} of the master had proposed \
         these changes when it was deposed, and other entries took their indexes. Likely cause: \
         the server replies without checking that the entry is the client's request",
        groups.keys(),
        target.id
    );
    Ok(())
}
