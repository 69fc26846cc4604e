//! How large a reply the source can afford, and how large a write the target of an export.
//!
//! Redis counts unsent replies towards `maxmemory`, and evicts keys before the next command of any
//! client. It also closes a connection whose replies exceed one of its limits for clients.
//!
//! The source may refuse the commands with which an import measures:
//!
//! - Without `INFO`, the import asks `CONFIG GET` and `MEMORY STATS`, and exits with status 3. If
//!   neither these nor `--free-memory` give the free memory, it leaves out collections with an
//!   element above [`MIN_REPLY`].
//! - Without `CONFIG GET`, it retries with smaller pieces when it is disconnected. If `EVAL_RO` is
//!   refused too, a list needs 100 times its size in free memory, because it may be compressed.
//! - Without `MEMORY USAGE`, it measures every collection with the slower script.
//! - Without `EVAL_RO`, it guesses the sizes of pieces, so a reply can exceed the free memory. If
//!   the source can evict keys, the import leaves out collections that don't fit into one reply,
//!   unless the user gives `--free-memory`.

use crate::admin::client::{Info, number};

/// The settings that matter, for `CONFIG GET`.
pub(crate) const SETTINGS: [&str; 6] = [
    "maxmemory",
    "maxmemory-policy",
    "maxmemory-clients",
    "client-output-buffer-limit",
    "replica-ignore-maxmemory",
    "list-compress-depth",
];

/// Redis keeps a buffer of this size for each connection, so a smaller reply costs nothing.
const MIN_REPLY: u64 = 16 << 10;

/// A larger piece isn't copied faster.
const MAX_PIECE: u64 = 1 << 20;

/// Stays free for the buffers of the connection, for the script that measures, and for the
/// statistics that Redis allocates at the first use of a command.
const RESERVE: u64 = 96 << 10;

/// Allows for what Redis allocates beside the bytes of a key or an element.
const BYTES_PER_WORD: u64 = 128;

pub(crate) struct Memory {
    settings: Info,
    /// The value of `--free-memory`, which replaces what the source tells.
    given: Option<u64>,
    /// Whether the policy lets the source evict keys. True if that is unknown.
    can_evict: bool,
    /// `None` if the source doesn't tell.
    free: Option<u64>,
    /// What the limits for clients leave to this connection.
    free_for_client: u64,
    max_piece: u64,
}

impl Memory {
    /// Takes the answers to `INFO` and `CONFIG GET`, which are empty if they were refused.
    pub(crate) fn new(info: &Info, settings: Info, given: Option<u64>) -> Self {
        let policy = info.get("maxmemory_policy").or(settings.get("maxmemory-policy"));
        let policy = policy.map_or("", String::as_str);
        let mut databases = info.iter().filter(|(name, _)| name.starts_with("db"));
        let has_no_ttls = !info.is_empty() && databases.all(|(_, it)| it.contains("expires=0,"));
        let ignores_limit = info.get("role").is_some_and(|it| it == "slave")
            && settings.get("replica-ignore-maxmemory").is_some_and(|it| it == "yes");
        let has_no_victims = policy.starts_with("volatile") && has_no_ttls;
        let has_no_limit = number(info, "maxmemory").or(number(&settings, "maxmemory")) == Some(0);
        let can_evict =
            !(has_no_limit || policy == "noeviction" || has_no_victims || ignores_limit);
        let mut memory = Self {
            settings,
            given,
            can_evict,
            free: None,
            free_for_client: u64::MAX,
            max_piece: MAX_PIECE,
        };
        memory.update(info);
        memory
    }

    /// Takes the fields of `INFO memory`.
    pub(crate) fn update(&mut self, info: &Info) {
        let limit = number(info, "maxmemory").or(number(&self.settings, "maxmemory"));
        let used = number(info, "used_memory");
        self.free = match (limit, used) {
            (Some(0), _) => {
                let machine = number(info, "total_system_memory").unwrap_or(0);
                Some(machine.checked_sub(used.unwrap_or(u64::MAX)).unwrap_or(u64::MAX))
            }
            (Some(limit), Some(used)) => {
                let not_counted = number(info, "mem_not_counted_for_evict").unwrap_or(0);
                Some(limit.saturating_sub(used.saturating_sub(not_counted)))
            }
            _ => None,
        };
        let clients = number(info, "mem_clients_normal").unwrap_or(0);
        let for_clients = self.limit_of_all_clients(limit.unwrap_or(0)).saturating_sub(clients);
        self.free_for_client = for_clients.min(self.limit_of_one_client());
    }

    fn limit_of_all_clients(&self, maxmemory: u64) -> u64 {
        let text = self.settings.get("maxmemory-clients").map_or("", String::as_str);
        let limit = match text.strip_suffix('%') {
            Some(percent) => (maxmemory / 100).saturating_mul(percent.parse().unwrap_or(0)),
            None => text.parse().unwrap_or(0),
        };
        if limit == 0 { u64::MAX } else { limit }
    }

    /// Returns the lower of the hard and the soft limit in "normal HARD SOFT SECONDS slave …".
    fn limit_of_one_client(&self) -> u64 {
        let text = self.settings.get("client-output-buffer-limit").map_or("", String::as_str);
        let limits = text.split(' ').skip_while(|it| *it != "normal").skip(1).take(2);
        limits.filter_map(|it| it.parse().ok()).filter(|it| *it > 0).min().unwrap_or(u64::MAX)
    }

    pub(crate) fn has_settings(&self) -> bool {
        !self.settings.is_empty()
    }

    /// Returns true also if the source doesn't tell.
    pub(crate) fn may_compress_lists(&self) -> bool {
        number(&self.settings, "list-compress-depth") != Some(0)
    }

    /// Returns the size of the largest reply that does no harm.
    pub(crate) fn max_reply(&self) -> u64 {
        let free = self.given.or(self.free).unwrap_or(0).min(self.free_for_client);
        // The allocator rounds a size up by as much as a quarter.
        (free.saturating_sub(RESERVE) / 4 * 3).max(MIN_REPLY)
    }

    /// Returns the size that the replies of one round trip should have.
    pub(crate) fn piece(&self) -> u64 {
        (self.max_reply() / 2).clamp(MIN_REPLY, self.max_piece)
    }

    /// Makes the pieces smaller, after the source has closed the connection at a limit that it
    /// doesn't tell.
    pub(crate) fn halve_pieces(&mut self) {
        self.max_piece = (self.piece() / 2).max(MIN_REPLY);
    }

    /// Returns whether a reply of unknown size may cost keys, and the user hasn't accepted that.
    pub(crate) fn is_at_risk(&self) -> bool {
        self.can_evict && self.given.is_none()
    }

    /// Returns whether the source may evict keys after it has used this many more bytes.
    pub(crate) fn evicts_after(&self, bytes: u64) -> bool {
        self.can_evict && self.free.is_some_and(|free| free < bytes)
    }

    /// Fails if even the smallest reads may make the source evict keys.
    pub(crate) fn check(&self) -> Result<(), String> {
        if self.is_at_risk() && self.evicts_after(RESERVE) {
            return Err(format!(
                "it has only {} bytes free below its maxmemory, so reading would make it evict \
                 keys, as even this connection may have done. Raise maxmemory by a few megabytes, \
                 or set maxmemory-policy to noeviction. To accept the loss of keys, add \
                 --free-memory 1MB",
                self.free.unwrap_or(0)
            ));
        }
        Ok(())
    }

    /// Fails if this many more bytes and words may make Redis evict keys.
    pub(crate) fn check_write(&self, bytes: u64, words: u64) -> Result<(), String> {
        // The allocator adds up to a quarter. A table that grows can take more still, so the export
        // also counts the evictions.
        if self.evicts_after(RESERVE + bytes + bytes / 4 + BYTES_PER_WORD * words) {
            return Err(format!(
                "Redis has only {} bytes free, so it may evict keys for the next ones. Raise its \
                 maxmemory",
                self.free.unwrap_or(0)
            ));
        }
        Ok(())
    }

    /// Returns why keys with a reply above [`max_reply`](Self::max_reply) are left out.
    pub(crate) fn why_too_large(&self) -> &'static str {
        match self.given.or(self.free) {
            None => {
                "keys with an element above 16 KiB, because the source doesn't tell its free \
                 memory (allow INFO, or add --free-memory)"
            }
            Some(free) if self.free_for_client < free => {
                "keys with an element that doesn't fit into the source's limits for clients \
                 (raise client-output-buffer-limit or maxmemory-clients)"
            }
            Some(_) => {
                "keys with an element that doesn't fit into the source's free memory (raise its \
                 maxmemory, or --free-memory)"
            }
        }
    }
}

#[test]
fn the_lowest_limit_decides() {
    use crate::admin::client::parse_info;
    let used = "maxmemory:9000000\nused_memory:6000000\n";
    for (info, settings, free) in [
        (used, "", 3_000_000),
        (&format!("{used}mem_not_counted_for_evict:500000"), "", 3_500_000),
        ("used_memory:6000000", "maxmemory:7000000", 1_000_000),
        ("maxmemory:0\nused_memory:1000000\ntotal_system_memory:5000000", "", 4_000_000),
        (&format!("{used}mem_clients_normal:100000"), "maxmemory-clients:10%", 800_000),
        (used, "client-output-buffer-limit:normal 0 700000 9 slave 1 1 1", 700_000),
        ("", "maxmemory:0", u64::MAX),
    ] {
        let [info, settings] = [info, settings].map(|it| parse_info(it.as_bytes()));
        assert_eq!(Memory::new(&info, settings, None).max_reply(), (free - RESERVE) / 4 * 3);
    }
    let unknown = Memory::new(&Info::new(), Info::new(), None);
    assert!(unknown.is_at_risk() && unknown.max_reply() == MIN_REPLY);
}
