use super::*;
use crate::{Context, Disk, Kind, Notes, Process, Rng, Wire};

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Number(u64);

impl Wire for Number {
    fn kind(&self) -> Kind {
        Kind::Request
    }
}

/// Logs all messages, with a random number, and passes those of others on to itself.
struct Node;

impl Process for Node {
    type Message = Number;

    fn on_message(&mut self, cx: &mut Context<'_, Number>, from: NodeId, message: Number) {
        let record = [message.0, cx.rng.next_u64(), cx.now.as_nanos(), cx.disk.has_room().into()];
        cx.disk.append(cx.disk.log().end, &labgob::encode(&record));
        if from != cx.me {
            cx.send(cx.me, Number(message.0 + 1));
        }
    }

    fn on_wakeup(&mut self, cx: &mut Context<'_, Number>) {
        cx.disk.save_part(7, 1, b"new");
        let parts = [(1, 1), (7, 1), (9, 9)]
            .map(|(set, number)| cx.disk.part(set, number).map(|part| part.to_vec()));
        cx.disk.save_state(&labgob::encode(&(parts, cx.disk.parts_in_progress())));
    }

    fn next_wakeup(&self) -> Option<Instant> {
        None
    }

    fn on_synced(&mut self, cx: &mut Context<'_, Number>) {
        let end = cx.disk.durable_end().unwrap();
        cx.disk.save_state(&[end as u8]);
    }
}

const ME: NodeId = NodeId::new(0);

/// Runs a node on a disk that has a log and a part already. Returns the recording, and the disk.
fn record() -> (Vec<u8>, Disk) {
    let mut disk = Disk::default();
    disk.trim(5);
    disk.append(5, b"old");
    disk.save_part(1, 1, b"old part");
    let (mut rng, mut notes, mut outbox) = (Rng::new(7), Notes::off(), Vec::new());
    let start = Start { seed: 7, ..Start::default() };
    let mut recorder = Recorder::new(Vec::new(), &start, &disk).unwrap();
    let message = labgob::encode(&Number(40));
    let message = Input::Message(NodeId::new(1), Slice(&message));
    let inputs = [
        Input::Boot,
        message.clone(),
        Input::OwnMessage,
        Input::Wakeup,
        message,
        Input::Calls(Slice(b"call")),
        Input::Wakeup,
    ];
    for (number, input) in inputs.iter().enumerate() {
        disk.set_full(number > 2);
        let now = Instant::from_nanos(number as u64 * 1000);
        recorder.begin_step(now, disk.has_room(), input);
        let mut recorded = recorder.disk(&mut disk);
        let mut cx = Context::new(ME, now, &mut rng, &mut recorded, &mut outbox, &mut notes);
        match input {
            Input::Message(from, content) => {
                Node.on_message(&mut cx, *from, labgob::decode(content.0).unwrap());
            }
            Input::OwnMessage => Node.on_message(&mut cx, ME, Number(41)),
            Input::Wakeup => Node.on_wakeup(&mut cx),
            Input::Calls(calls) => cx.disk.save_snapshot(calls.0),
            _ => {}
        }
        if number % 2 == 0 {
            recorder.flush().unwrap();
        }
    }
    (recorder.get_ref().clone(), disk)
}

#[expect(clippy::unnecessary_wraps, reason = "a replay needs this signature")]
fn repeat_calls(_: &mut Node, cx: &mut Context<'_, Number>, calls: &[u8]) -> Result<(), String> {
    cx.disk.save_snapshot(calls);
    Ok(())
}

/// Returns the number of steps, the last disk, and what went wrong.
fn replay(bytes: &[u8]) -> Result<(usize, Disk, Option<Difference>), String> {
    let recording = Recording::read(bytes)?;
    let mut replay = recording.replay(|_, _| Ok(Node), repeat_calls);
    let mut steps = 0;
    let difference = loop {
        match replay.next_step() {
            Some(Ok(_)) => steps += 1,
            end => break end.and_then(Result::err),
        }
    };
    Ok((steps, replay.disk().clone(), difference))
}

#[test]
fn a_replay_writes_the_same() {
    let (bytes, disk) = record();
    let (steps, replayed, difference) = replay(&bytes).unwrap();
    assert_eq!((steps, difference), (7, None));
    // The parts that were there before are not on the disk of the replay.
    assert_eq!((replayed.state(), replayed.snapshot()), (disk.state(), disk.snapshot()));
    assert_eq!(replayed.log(), disk.log());
    assert!(disk.log().all(|index| replayed.record(index) == disk.record(index)));
}

#[test]
fn the_last_writes_are_not_confirmed() {
    let (bytes, _) = record();
    let recording = Recording::read(&bytes).unwrap();
    let mut replay = recording.replay(|_, _| Ok(Node), repeat_calls);
    let mut confirmed = Vec::new();
    while let Some(Ok(_)) = replay.next_step() {
        confirmed.push(replay.confirmed_steps());
    }
    assert_eq!(confirmed, [1, 1, 1, 3, 3, 5, 5], "each sync is after two steps, but the first");
}

#[test]
fn only_the_end_of_a_sync_confirms_steps_during_syncs() {
    let (mut disk, mut rng, mut notes) = (Disk::default(), Rng::new(0), Notes::off());
    let mut recorder = Recorder::new(Vec::new(), &Start::default(), &disk).unwrap();
    recorder.begin_step(Instant::ZERO, true, &Input::Boot);
    disk.track_syncs();
    recorder.add_durable_end(&disk);
    recorder.flush().unwrap();
    let number = labgob::encode(&Number(1));
    // A message arrives, a sync begins, or it ends.
    for event in "m(m)(m".chars() {
        if event == '(' {
            disk.begin_sync();
            recorder.begin_sync();
            recorder.flush().unwrap();
            continue;
        }
        let mut input = Input::Message(ME, Slice(&number));
        if event == ')' {
            disk.end_sync();
            recorder.end_sync();
            input = Input::Wakeup;
        }
        recorder.begin_step(Instant::ZERO, true, &input);
        let (mut disk, mut outbox) = (recorder.disk(&mut disk), Vec::new());
        let mut cx = Context::new(ME, Instant::ZERO, &mut rng, &mut disk, &mut outbox, &mut notes);
        if event == ')' { Node.on_synced(&mut cx) } else { Node.on_message(&mut cx, ME, Number(1)) }
    }
    recorder.flush().unwrap();

    let whole = Recording::read(recorder.get_ref()).unwrap();
    let mut replay = whole.replay(|_, _| Ok(Node), repeat_calls);
    let mut confirmed = Vec::new();
    while let Some(step) = replay.next_step() {
        step.unwrap();
        confirmed.push(replay.confirmed_steps());
    }
    assert_eq!(confirmed, [1, 1, 1, 2, 2]);
    assert_eq!((replay.disk(), disk.state()), (&disk, &[2][..]));
    let steps = [whole.without_last_writes(), whole.up_to_last_sync()].map(|it| it.steps().0);
    assert_eq!(steps, [2, 4]);
}

/// After a crash, the last frame may be incomplete.
#[test]
fn a_recording_can_end_anywhere() {
    let (bytes, _) = record();
    let mut most = 0;
    for length in 0..bytes.len() {
        if let Ok((steps, _, difference)) = replay(&bytes[..length]) {
            assert!(steps >= most && difference.is_none(), "{steps} steps in {length} bytes");
            most = steps;
        }
    }
    assert_eq!(most, 5, "the last two are in the last frame");
}

#[test]
fn another_input_is_a_difference() {
    let (bytes, _) = record();
    let message = Input::Message(NodeId::new(1), Slice(&[40]));
    let message = labgob::encode(&Item::<Slice<'_>, _>::Step(1000, message));
    let at = bytes.windows(message.len()).position(|part| part == message).unwrap();
    let mut changed = bytes.clone();
    changed[at + message.len() - 1] = 39;
    assert!(replay(&changed).unwrap().0 < 7, "the checksum is wrong");
    repair_checksums(&mut changed);
    assert_eq!(replay(&changed).unwrap().2, Some(Difference::Writes));
}

/// Gives all frames valid checksums.
fn repair_checksums(bytes: &mut [u8]) {
    let mut rest = &mut bytes[MAGIC.len()..];
    while let Some(length) = rest.first_chunk().map(|it| u32::from_le_bytes(*it) as usize) {
        let Some(content) = rest.get(HEADER_BYTES..HEADER_BYTES.saturating_add(length)) else {
            return;
        };
        let header = header(content);
        rest[..HEADER_BYTES].copy_from_slice(&header);
        rest = &mut rest[HEADER_BYTES + length..];
    }
}

/// Somebody may have made a recording to crash the program that reads it.
#[test]
fn hostile_recordings_are_refused() {
    let (bytes, _) = record();
    let mut rng = Rng::new(1);
    let mut refused = 0;
    for _ in 0..20_000 {
        let mut bytes = bytes.clone();
        for _ in 0..rng.between(1..4) {
            let at = rng.below(bytes.len() as u64) as usize;
            bytes[at] = *rng.pick(&[0, 1, 250, 253, 255, rng.clone().next_u64() as u8]).unwrap();
        }
        repair_checksums(&mut bytes);
        refused += usize::from(!matches!(replay(&bytes), Ok((_, _, None))));
    }
    assert!(refused > 10_000, "{refused}");
}

/// Near the greatest time, new timers would be due at once, without end.
#[test]
fn there_is_a_last_time() {
    let mut recorder = Recorder::new(Vec::new(), &Start::default(), &Disk::default()).unwrap();
    recorder.begin_step(Instant::from_nanos(u64::MAX), true, &Input::Boot);
    recorder.flush().unwrap();
    let (steps, _, difference) = replay(recorder.get_ref()).unwrap();
    assert_eq!(
        (steps, difference),
        (0, Some(Difference::Invalid("a step centuries later".into())))
    );
}
