//! Meanings that are encoded in spare values of older formats.
//!
//! | meaning | encoding | version 0.3.0 |
//! |---|---|---|
//! | [`Hello::news`] | one more number in `folders` | ignores it |
//! | [`Hello::address`] | after the other fields | refuses the server |
//! | a folder that has a list | [`LISTED`] at the end of the line `server` in the file `cluster` | refuses the folder |

use crate::cluster::{Hello, News};

pub const LISTED: &str = " of a changed list";

const NEWS: [News; 3] = [News::HasList, News::Removed, News::OldCopy];

impl Hello {
    pub fn encode_into(mut self, bytes: &mut Vec<u8>) {
        self.folders.extend(NEWS.iter().position(|it| Some(*it) == self.news).map(|it| it as u32));
        labgob::encode_into(&self, bytes);
        bytes.extend(self.address.unwrap_or_default().bytes());
    }

    pub fn decode(bytes: &[u8]) -> Result<Self, String> {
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
        hello.folders.truncate(hello.servers.len());
        Ok(hello)
    }
}
