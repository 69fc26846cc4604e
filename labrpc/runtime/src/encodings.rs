//! Meanings that are encoded in spare values of older formats.
//!
//! | meaning | encoding |
//! |---|---|
//! | [`Hello::news`] | one more number in `folders` |
//! | [`Hello::details`] | a number in `folders` for each byte |
//! | [`Hello::address`] | after the other fields |
//! | a folder that has a list | [`LISTED`] at the end of the line `server` in the file `cluster` |
//!
//! **This list is closed.** Anything new in a hello is a field at the end of its details.

use crate::cluster::{Details, Hello, News};

pub(crate) const LISTED: &str = " of a changed list";

const NEWS: [News; 3] = [News::HasList, News::Removed, News::OldCopy];

/// Takes the place of the news if there are none.
const NO_NEWS: u32 = u32::MAX;

/// Follows the offer in a hello, so that a later release can refuse one that is too old.
const VERSION: &str = env!("CARGO_PKG_VERSION");

impl Hello {
    pub(crate) fn encode_into(mut self, bytes: &mut Vec<u8>) {
        let news = NEWS.iter().position(|it| Some(*it) == self.news).map(|it| it as u32);
        self.folders.push(news.unwrap_or(NO_NEWS));
        let mut fields = labgob::encode(&self.details);
        if let Some(offer) = self.details.offer {
            labgob::encode_into(&(offer, VERSION), &mut fields);
        }
        self.folders.extend(fields.into_iter().map(u32::from));
        labgob::encode_into(&self, bytes);
        bytes.extend(self.address.unwrap_or_default().bytes());
    }

    pub(crate) fn decode(bytes: &[u8]) -> Result<Self, String> {
        let (mut hello, address) =
            labgob::decode_prefix::<Self>(bytes).map_err(|error| format!("invalid: {error}"))?;
        if address.len() > 300
            || !address.iter().all(u8::is_ascii_graphic)
            || hello.from.max(hello.to) == u16::MAX
        {
            return Err("invalid: no server has this address or number".into());
        }
        hello.address = (!address.is_empty()).then(|| String::from_utf8_lossy(address).into());
        hello.news =
            hello.folders.get(hello.servers.len()).and_then(|it| NEWS.get(*it as usize).copied());
        let Some(numbers @ [_, ..]) = hello.folders.get(hello.servers.len() + 1..) else {
            let server = hello.from + 1;
            return Err(format!(
                "server {server} has version 0.4.0 or earlier: upgrade it to 0.8.0 first"
            ));
        };
        hello.details = decode_details(numbers).ok_or("invalid: unreadable details")?;
        hello.folders.truncate(hello.servers.len());
        Ok(hello)
    }
}

fn decode_details(numbers: &[u32]) -> Option<Details> {
    let bytes: Vec<_> = numbers.iter().map(|it| u8::try_from(*it).ok()).collect::<Option<_>>()?;
    let (mut details, rest) = labgob::decode_prefix::<Details>(&bytes).ok()?;
    if !rest.is_empty() {
        let (offer, _later_fields) = labgob::decode_prefix(rest).ok()?;
        details.offer = Some(offer);
    }
    Some(details)
}
