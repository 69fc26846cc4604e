//! Commands that estimate how many different elements they have got. A HyperLogLog is a string in
//! the [format of Redis](layout), so an imported one goes on counting.

mod estimate;
mod layout;

use crate::draft::db::Db;
use crate::draft::reply::{Done, Out};
use crate::entry::{Entry, read, write};
use estimate::{REGISTERS, estimate, histogram, observe};
use kvraft_store::Expires;
use kvraft_store::calls::Effect;
use labgob::Bytes;
use layout::{Encoding, Stored};

pub(crate) const COMMANDS: &[Entry] = &[
    write("pfadd", -2, "key [element ...]", add),
    read("pfcount", -2, "key ...", count).keys(1, -1),
    write("pfmerge", -2, "destination [source ...]", merge).keys(1, -1),
];

fn find<'a>(db: &'a Db<'_>, key: &[u8]) -> Done<Option<Stored<'a>>> {
    db.string(key)?.map(Stored::parse).transpose()
}

/// Returns the highest value of each register among some keys, and `Dense` if one of them is.
fn union(db: &Db<'_>, keys: &[Bytes]) -> Done<(Vec<u8>, Encoding)> {
    let (mut registers, mut encoding) = (vec![0; REGISTERS], Encoding::Sparse);
    for key in keys {
        db.work(REGISTERS)?;
        if let Some(stored) = find(db, key)? {
            stored.merge_into(&mut registers)?;
            encoding = encoding.max(stored.encoding);
        }
    }
    Ok((registers, encoding))
}

fn put(db: &mut Db<'_>, key: &Bytes, registers: &[u8], encoding: Encoding) -> Done {
    let value = layout::encode(registers, encoding).into();
    db.add(Effect::Put { key: key.clone(), value, expires: Expires::Keep })
}

/// Does `PFADD`.
fn add(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    let (key, elements) = (&words[1], &words[2..]);
    let stored = find(db, key)?;
    if let Some(Stored { encoding: Encoding::Dense, bytes }) = stored {
        // The log gets only the bytes that change, and not 12 KiB.
        let changes = layout::raise_dense(bytes, elements.iter().map(|it| observe(it)));
        out.integer(!changes.is_empty())?;
        for (offset, part) in changes {
            db.add(Effect::Write { key: key.clone(), offset, part: part.into() })?;
        }
        return Ok(());
    }
    let mut has_changed = stored.is_none();
    let (mut registers, _) = union(db, &words[1..2])?;
    for element in elements {
        let (register, value) = observe(element);
        has_changed |= value > registers[register];
        registers[register] = registers[register].max(value);
    }
    if has_changed {
        put(db, key, &registers, Encoding::Sparse)?;
    }
    out.integer(has_changed)
}

/// Does `PFCOUNT`. Redis stores the result in the string. Here, that would make a read a write.
fn count(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    if let [_, key] = words
        && let Some(stored) = find(db, key)?
    {
        if let Some(cached) = stored.cached_count() {
            return out.integer(cached);
        }
        db.work(stored.bytes.len())?;
        return out.integer(estimate(&stored.histogram()?));
    }
    let (registers, _) = union(db, &words[1..])?;
    out.integer(estimate(&histogram(registers.as_chunks().0.iter().copied())))
}

/// Does `PFMERGE`. The destination is a source too.
fn merge(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    let (registers, encoding) = union(db, &words[1..])?;
    put(db, &words[1], &registers, encoding)?;
    out.ok()
}
