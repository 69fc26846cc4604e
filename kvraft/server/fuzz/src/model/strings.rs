//! Commands on strings.

use super::expiry::{Expiry, Unit};
use super::{Call, Done, MAX_VALUE, STRING, SYNTAX, TOO_LARGE, integer};
use crate::reply::Reply;
use crate::words::is;
use labgob::Bytes;

pub(crate) fn set(call: &mut Call, words: &[Bytes]) -> Done {
    let (mut flags, mut time) = ([false; 4], None);
    let mut options = words[3..].iter();
    while let Some(option) = options.next() {
        match ["NX", "XX", "GET", "KEEPTTL"].iter().position(|name| is(option, name)) {
            Some(flag) => flags[flag] = true,
            None if time.is_some() => return Err(SYNTAX),
            None => time = Some(Unit::named(option).zip(options.next()).ok_or(SYNTAX)?),
        }
    }
    let [if_missing, if_present, returns_old, keeps] = flags;
    let expiry = match time {
        _ if if_missing && if_present => return Err(SYNTAX),
        Some(_) if keeps => return Err(SYNTAX),
        Some((unit, time)) => call.positive_expiry(unit, time)?,
        None if keeps => Expiry::Keep,
        None => Expiry::Never,
    };
    let old = if returns_old { call.read(&words[1])? } else { None };
    let is_met = if call.get(&words[1]).is_some() { !if_missing } else { !if_present };
    if is_met {
        call.put(&words[1], words[2].clone(), expiry);
    }
    Ok(if is_met && !returns_old { Reply::ok() } else { old.into() })
}

pub(crate) fn set_for(call: &mut Call, words: &[Bytes], unit: Unit) -> Done {
    let expiry = call.positive_expiry(unit, &words[2])?;
    call.put(&words[1], words[3].clone(), expiry);
    Ok(Reply::ok())
}

pub(crate) fn replace(call: &mut Call, words: &[Bytes]) -> Done {
    let old = call.read(&words[1])?;
    call.put(&words[1], words[2].clone(), Expiry::Never);
    Ok(old.into())
}

pub(crate) fn take(call: &mut Call, words: &[Bytes]) -> Done {
    let old = call.read(&words[1])?;
    call.remove(&words[1]);
    Ok(old.into())
}

pub(crate) fn get_all(call: &mut Call, words: &[Bytes]) -> Done {
    let values = words[1..].iter().map(|key| call.read(key).map(Reply::from));
    values.collect::<Result<_, _>>().map(Reply::Array)
}

fn pairs(words: &[Bytes]) -> Result<&[[Bytes; 2]], &'static str> {
    match words[1..].as_chunks() {
        (pairs, []) => Ok(pairs),
        _ => Err("ERR wrong number of arguments"),
    }
}

pub(crate) fn set_all(call: &mut Call, words: &[Bytes]) -> Done {
    for [key, value] in pairs(words)? {
        call.put(key, value.clone(), Expiry::Never);
    }
    Ok(Reply::ok())
}

pub(crate) fn set_all_new(call: &mut Call, words: &[Bytes]) -> Done {
    let are_new = pairs(words)?.iter().all(|[key, _]| call.get(key).is_none());
    if are_new {
        set_all(call, words)?;
    }
    Ok(are_new.into())
}

pub(crate) fn append(call: &mut Call, words: &[Bytes]) -> Done {
    call.check_kind(&words[1], STRING)?;
    let old = call.get(&words[1]).cloned().unwrap_or_default();
    let length = old.len() + words[2].len();
    if length > MAX_VALUE {
        return Err(TOO_LARGE);
    }
    call.put(&words[1], [&old[..], &words[2][..]].concat().into(), Expiry::Keep);
    Ok(Reply::count(length))
}

pub(crate) fn get_range(call: &mut Call, words: &[Bytes]) -> Done {
    let (start, end) = (integer(&words[2])?, integer(&words[3])?);
    let value = call.read(&words[1])?.unwrap_or_default();
    let length = value.len().cast_signed() as i64;
    let place = |at: i64| usize::try_from(if at < 0 { at + length } else { at }).unwrap_or(0);
    let part = value.get(place(start)..value.len().min(place(end).saturating_add(1)));
    let is_reversed = start < 0 && end < 0 && start > end;
    Ok(Reply::Bulk(part.filter(|_| !is_reversed).unwrap_or_default().into()))
}

pub(crate) fn set_range(call: &mut Call, words: &[Bytes]) -> Done {
    let offset = usize::try_from(integer(&words[2])?).or(Err("ERR offset is out of range"))?;
    let (old, part) = (call.get(&words[1]).cloned().unwrap_or_default(), &words[3]);
    if part.is_empty() {
        return Ok(Reply::count(old.len()));
    }
    let end = offset + part.len();
    if end > MAX_VALUE {
        return Err("ERR string exceeds maximum allowed size");
    }
    let mut value = vec![0; end.max(old.len())];
    value[..old.len()].copy_from_slice(&old);
    value[offset..end].copy_from_slice(part);
    call.put(&words[1], value.into(), Expiry::Keep);
    Ok(Reply::count(end.max(old.len())))
}

pub(crate) fn add(call: &mut Call, key: &Bytes, amount: i64) -> Done {
    let old = call.get(key).map_or(Ok(0), |value| integer(value))?;
    let sum = old.checked_add(amount).ok_or("ERR increment or decrement would overflow")?;
    call.put(key, sum.to_string().as_str().into(), Expiry::Keep);
    Ok(Reply::Integer(sum))
}

pub(crate) fn subtract(call: &mut Call, words: &[Bytes]) -> Done {
    add(call, &words[1], integer(&words[2])?.checked_neg().ok_or("ERR decrement would overflow")?)
}

/// Reads a float with up to 34 digits and two decimals. Clients use only quarters.
fn hundredths(word: &[u8]) -> Option<i128> {
    let text = str::from_utf8(word).ok()?.replace("e2", "00");
    let (whole, decimals) = text.split_once('.').unwrap_or((&text, ""));
    if whole.len() > 34 {
        return None;
    }
    format!("{whole}{decimals:0<2}").parse().ok()
}

pub(crate) fn add_float(call: &mut Call, words: &[Bytes]) -> Done {
    let float = |word: &[u8]| {
        let number = str::from_utf8(word).ok().and_then(|text| text.parse::<f64>().ok());
        number.ok_or("ERR value is not a valid float")
    };
    let amount = float(&words[2])?;
    let old = call.get(&words[1]).filter(|_| amount.is_finite());
    let sum = amount + old.map_or(Ok(0.0), |value| float(value))?;
    if !sum.is_finite() {
        return Err("ERR increment would produce NaN or Infinity");
    }
    let exact = hundredths(&words[2]).zip(old.map_or(Some(0), |it| hundredths(it)));
    let sum = match exact.map(|(amount, old)| amount + old) {
        Some(sum @ 0..) => format!("{}.{:02}", sum / 100, sum % 100),
        Some(sum) => format!("-{}.{:02}", -sum / 100, -sum % 100),
        None => format!("{sum:.2}"),
    };
    let sum = Bytes::from(sum.trim_end_matches('0').trim_end_matches('.'));
    call.take_room(sum.len())?;
    call.put(&words[1], sum.clone(), Expiry::Keep);
    Ok(Reply::Bulk(sum))
}
