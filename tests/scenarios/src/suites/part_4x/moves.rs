//! Directed scenarios with a fault in each [phase](super::stepper) of a move.

use super::random_faults::{GIDS, KEYS};
use super::snapshots::{AWAY, HOME};
use super::stepper::{CARRY_MS, KEY, PHASE_MS, Phase, Stepper};
use crate::courier::Courier;
use crate::suites::sessions::connect;
use crate::suites::sessions::target::Target;
use harness::property::Unsafe;
use harness::shard_cluster::ShardLab;
use harness::{Outcome, ensure};
use labrpc::HeldMessage;

/// A move has at least two entries: the new owner installs the shard, and the old one deletes it.
const PHASES: usize = 2;

/// A design may also log the request for the shard, and the confirmation of the deletion.
const MAX_PHASES: usize = 4;

/// How many messages of a phase come again, at most. These are its last ones.
const REPEATED: usize = 6;

/// Returns the groups between which the shard goes back and forth.
fn direction(round: usize) -> (u64, u64) {
    if round.is_multiple_of(2) { (HOME, AWAY) } else { (AWAY, HOME) }
}

pub(super) async fn old_messages_4x(lab: ShardLab) -> Outcome {
    let stepper = Stepper::start(&lab, &[HOME, AWAY]).await?;
    let mut old = Vec::new();
    for (from, to) in (0..4).map(direction) {
        stepper.tell(format!(
            "a shard moved from g{from} to g{to}, and in each phase, earlier messages between the \
             groups arrived again (rule 5)"
        ));
        repeat_in_each_phase(&lab, &stepper, to, &mut old).await?;
    }
    // The last move also shows whether both groups have finished the one before it.
    for lost in 0..=MAX_PHASES {
        let (from, to) = direction(lost);
        stepper.tell(format!(
            "a shard moved from g{from} to g{to}, and message {} between their leaders was lost",
            lost + 1
        ));
        let courier = stepper.hold();
        stepper.give(to).await?;
        let leads = |server| lab.status(server).is_some_and(|it| it.is_leader);
        let mut count = 0;
        let carry = || {
            for message in courier.take() {
                let counts = leads(message.sender()) && leads(message.receiver());
                if !counts || count != lost {
                    lab.deliver_held(&message);
                }
                count += usize::from(counts);
            }
            count > lost
        };
        lab.poll(CARRY_MS, PHASE_MS, carry).await;
        courier.release();
        stepper.check().await?;
    }
    repeat_appends(&lab).await
}

/// A client appends to each shard, and then all its requests arrive again.
async fn repeat_appends(lab: &ShardLab) -> Outcome {
    let client = lab.client();
    let servers = [lab.group(HOME), lab.group(AWAY)].concat();
    let courier = Courier::between(lab, &[vec![client.id], servers]);
    let appends = lab.fork(|lab| async move {
        for key in 0..KEYS {
            lab.append(client, key.to_string(), "once").await;
        }
    });
    let mut old = Vec::new();
    let carry = || {
        let messages = courier.take();
        courier.deliver(&messages);
        old.extend(messages.into_iter().filter(|it| it.sender() == client.id));
        appends.is_finished()
    };
    lab.poll(CARRY_MS, 3_000, carry).await;
    courier.release();
    appends.await;
    for request in old.iter().take(5 * KEYS as usize) {
        lab.deliver_held(request);
        lab.sleep_ms(CARRY_MS).await;
    }
    for key in 0..KEYS {
        lab.check(client, &key.to_string(), "once").await?;
    }
    Ok(())
}

async fn repeat_in_each_phase(
    lab: &ShardLab,
    stepper: &Stepper,
    to: u64,
    old: &mut Vec<HeldMessage>,
) -> Outcome {
    let courier = stepper.hold();
    stepper.give(to).await?;
    for _ in 0..MAX_PHASES {
        courier.deliver(old);
        lab.sleep_ms(60).await;
        // The replies to old messages mustn't pass for the next phase.
        courier.take();
        let Phase { messages, proposer } = stepper.end_phase(&courier).await;
        let new = &messages[messages.len().saturating_sub(REPEATED)..];
        old.extend_from_slice(new);
        let Some(proposer) = proposer else { break };
        // While the entry can't be committed, clients' requests and copies get behind it.
        let gid = if lab.group(HOME).contains(&proposer) { HOME } else { AWAY };
        let leader = Target::leader(lab, &lab.group(gid)).await?;
        leader.lose_followers();
        lab.sleep_ms(400).await;
        courier.deliver(new);
        leader.regain_followers();
        lab.sleep_ms(500).await;
    }
    courier.deliver(old);
    courier.release();
    stepper.check().await
}

pub(super) async fn cut_off_4x(lab: ShardLab) -> Outcome {
    let stepper = Stepper::start(&lab, &GIDS).await?;
    for round in 0..2 * PHASES {
        let ((from, to), phase) = (direction(round), round / 2);
        stepper.tell(format!(
            "while a shard moved from g{from} to g{to}, the leader of g{AWAY} lost its followers, \
             still reached the other group, and crashed (rule 6)"
        ));
        let courier = stepper.hold();
        stepper.give(to).await?;
        for _ in 0..phase {
            stepper.end_phase(&courier).await;
            lab.sleep_ms(60).await;
        }
        let leader = Target::leader(&lab, &lab.group(AWAY)).await?;
        leader.lose_followers();
        courier.release();
        lab.sleep_ms(PHASE_MS).await;
        lab.crash(leader.id);
        leader.regain_followers();
        Target::leader(&lab, &leader.others).await?;
        lab.restart(leader.id);
        stepper.check().await?;
    }
    for late in GIDS {
        stepper.tell(format!(
            "a shard went round three groups, while g{late} couldn't reach the master (rule 3)"
        ));
        connect(&lab, &lab.group(late), &lab.masters(), false);
        for gid in [GIDS[1], GIDS[2], GIDS[0]] {
            stepper.give(gid).await?;
            lab.sleep_ms(400).await;
        }
        connect(&lab, &lab.group(late), &lab.masters(), true);
        stepper.check().await?;
    }
    stepper.tell(format!("g{HOME} replaced a leader that clients could still reach"));
    read_at_deposed_leader(&lab).await?;
    stepper.check().await?;
    lose_old_owner(&lab, &stepper).await
}

/// Separates the groups once both have logged their part of a move. The new owner must serve.
async fn lose_old_owner(lab: &ShardLab, stepper: &Stepper) -> Outcome {
    stepper.tell(format!("g{AWAY} had got a shard, and then couldn't reach g{HOME} (rule 7)"));
    let courier = stepper.hold();
    stepper.give(AWAY).await?;
    let mut has_arrived = true;
    for gid in [AWAY, HOME] {
        let proposer = stepper.end_phase(&courier).await.proposer;
        has_arrived &= proposer.is_some_and(|it| lab.group(gid).contains(&it));
    }
    if !has_arrived {
        // This design has other phases.
        courier.release();
    }
    stepper.check().await
}

async fn read_at_deposed_leader(lab: &ShardLab) -> Outcome {
    let (readers, writer) = ([lab.client(), lab.client()], lab.client());
    // These writes tell the readers which server leads.
    for reader in readers {
        lab.put(reader, KEY, "old").await;
    }
    let leader = Target::leader(lab, &lab.group(HOME)).await?;
    leader.fall_behind();
    connect(lab, &[writer.id], &[leader.id], false);
    for (reader, key) in readers.into_iter().zip([KEY.into(), format!("{KEY} new")]) {
        lab.put(writer, &key, "new").await;
        let value = lab.get(reader, &key).await;
        ensure!(
            value == "new",
            Unsafe::Get,
            "{} was cut off and replaced, and key {key:?} was set to \"new\". Then a client read \
             {value:?}. Likely cause: a leader answers reads without the log",
            leader.id
        );
    }
    leader.catch_up().await;
    Ok(())
}

pub(super) async fn phase_restarts_4x(lab: ShardLab) -> Outcome {
    let stepper = Stepper::start(&lab, &[HOME, AWAY]).await?;
    let (admin, third) = (stepper.admin, GIDS[2]);
    lab.add_groups([third]);
    for round in 0..3 {
        let courier = stepper.hold();
        let change = match round {
            0 => {
                stepper.give(AWAY).await?;
                format!("a shard moved from g{HOME} to g{AWAY}")
            }
            1 => {
                lab.leave(admin, &[AWAY]).await?;
                format!("g{AWAY} left")
            }
            // The course doesn't say what becomes of the data if all groups leave.
            _ if lab.is_opaque() => return Ok(()),
            _ => {
                lab.leave(admin, &[HOME]).await?;
                restart_all(&lab).await?;
                lab.join(admin, &[third]).await?;
                format!("g{HOME} left as the last group, g{third} joined")
            }
        };
        stepper.tell(format!(
            "{change}, and all groups restarted from their snapshots in each phase. A snapshot \
             needs the state of each move, and the servers of groups that have left"
        ));
        for _ in 0..MAX_PHASES {
            restart_all(&lab).await?;
            courier.take();
            if stepper.end_phase(&courier).await.proposer.is_none() {
                break;
            }
        }
        courier.release();
        stepper.check().await?;
    }
    // A group that hasn't finished its last move can't take part in the next.
    lab.join(admin, &[HOME]).await?;
    lab.leave(admin, &[third]).await?;
    stepper.check().await
}

/// Gives all groups the time to apply their logs and to take snapshots, and restarts them.
async fn restart_all(lab: &ShardLab) -> Outcome {
    lab.sleep_ms(400).await;
    for (gid, _) in lab.groups() {
        lab.restart_group(gid);
    }
    for (_, servers) in lab.groups() {
        Target::leader(lab, &servers).await?;
    }
    Ok(())
}
