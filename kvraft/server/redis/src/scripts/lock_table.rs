//! The scripts of lock libraries, and what they do.

use Does::{Add, Delete, Expire, ExpireIfPositive, Extend, ExtendIfPositive, Nothing};
use Does::{Set, SetAndExpire, TimeLeft, TrySet};
use Keys::{All, Each, First, OneOrMore};
use Lock::{Expiring, Free, Held};
use Returns::{Done, Nil, Number, Shortest, Sum};

/// Which keys a script looks at.
#[derive(Clone, Copy)]
pub(crate) enum Keys {
    First,
    /// All keys together: a case applies if they are all in the same state.
    All,
    /// Like `All`, but a call without keys is an error.
    OneOrMore,
    /// Each key on its own.
    Each,
}

/// The state of a lock.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Lock {
    /// The keys have the client's token.
    Held,
    /// The first key has the client's token, and a deadline.
    Expiring,
    /// The keys have no value.
    Free,
}

/// What happens to each key.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Does {
    Nothing,
    Delete,
    /// Sets the token and the time, as `SET` with `PX` does. The time must be positive.
    Set,
    /// Like `Set`, with `NX`. So wrong arguments are an error also if another client has the lock.
    TrySet,
    /// Sets the token, and then does `Expire`.
    SetAndExpire,
    /// Sets the time, as `PEXPIRE` does. A time that isn't positive deletes the key.
    Expire,
    /// Like `Expire`, but a time that isn't positive changes nothing.
    ExpireIfPositive,
    /// Adds to the time that is left.
    Add,
    /// Does `Add` if the third argument is 0, and otherwise `Expire`.
    Extend,
    /// Does `Add` if the third argument is 0, and otherwise `ExpireIfPositive`.
    ExtendIfPositive,
    TimeLeft,
}

/// What a script returns.
#[derive(Clone, Copy)]
pub(crate) enum Returns {
    Nil,
    /// `OK`.
    Done,
    Number(i64),
    /// The sum of what the commands return: the number of changed keys, or the time that is left.
    Sum,
    /// After how many milliseconds the first key expires, or 0 if none does.
    Shortest,
}

/// What a script does. It does the first case that applies. If none does, it returns `otherwise`.
pub(crate) struct LockScript {
    pub keys: Keys,
    pub cases: &'static [(Lock, Does, Returns)],
    pub otherwise: Returns,
    /// SHA-1 hashes: those of the [words](crate::scripts::cache::name_of_words), and those of the
    /// texts that libraries send.
    hashes: &'static [&'static str],
    /// The index of the lock's token in `ARGV`. It is the value of a key while a client holds the
    /// lock.
    pub token: usize,
    /// The index of the time after which the lock expires, if the script sets it.
    pub time: usize,
}

const fn script(
    keys: Keys,
    cases: &'static [(Lock, Does, Returns)],
    otherwise: Returns,
    hashes: &'static [&'static str],
) -> LockScript {
    LockScript { keys, cases, otherwise, hashes, token: 0, time: 1 }
}

impl LockScript {
    const fn at(self, token: usize, time: usize) -> Self {
        Self { token, time, ..self }
    }

    /// Returns the script with this hash.
    pub(crate) fn find(hash: &[u8]) -> Option<&'static Self> {
        SCRIPTS.iter().find(|script| script.hashes.iter().any(|it| it.as_bytes() == hash))
    }
}

#[rustfmt::skip]
const SCRIPTS: &[LockScript] = &[
    script(First, &[(Held, Delete, Sum)], Number(0), &[
        // redis-py 3.5 to 8.2, valkey-py 6.2, coredis 6.9: release
        "bf37469a9aba6708051716a268aba7fecca2f6c5", "c3f8721cbb97f72bc19e972846bd7aaf91901658",
        "ea535b5ce831428455ea063dc10eadacff025884",
        // The example in the manual of Redis, as sent by redislock 0.9, older versions of redsync,
        // redlock-py 1.0, pottery 3.0, rslock 0.10, the crate redlock 2.0, redlock-rb 2 and Laravel
        "939c007c4bbdca644a400a35d2b714dd9d4a1019", "cf0e94b2e9ffc7e04395cf88f7583fc309985910",
        "00583931c4e4d483f6233879c133c71ed5393f9d", "4e92fdc63815b3a0a2dd1c1df3694de73607c88d",
        "a4aada0b36710970eedaaaeec4a6b7d8c78c4f80", "daf86bbf8740dd3ca86733367a016364b2110627",
        "544c68b7ffd46e5d7ccc58a27204557efba43310", "8e4905cee18e7c3188d10f2b8b170e403baed34f",
        "647c65a442733a1aa440f99908d249d13b4d6c4a",
        // redis-semaphore 5.8: Mutex.release
        "84a5a88b306cd98fe07982db8451296a2d6d3375", "7157921a7cc7cfba979acf6d63f073151df17d12",
        // ioredis-lock 4.0: release
        "0772bd26ff611ffb339464132f14fc33aa4e8828", "4dbb87cd80182f627d42cf6042188ecf00a1ff12",
    ]),
    script(First, &[(Held, Delete, Sum), (Free, Nothing, Number(-1))], Number(0), &[
        // redsync 4: Unlock
        "36da4e8255b2d17b67fc47386059b9c5a6954bbb", "e950836ed1e694540c503ef9972b8de518044d3b",
    ]),
    script(First, &[(Held, ExpireIfPositive, Number(1))], Number(0), &[
        // redis-py 8.2: reacquire
        "8da9f0d846b45590c677c6e4b6aeec3866fe5a79", "86adac77e1e4eac7090cbbe12386ad98a2b4124c",
    ]),
    script(First, &[(Held, Expire, Sum)], Number(0), &[
        // redis-py 3.5 to 8.1 and valkey-py 6.2: reacquire
        "a938939280c2dd6bfbbc838dc02b4b1c9be05cb3", "1cac51482acf5858da00f6d685d68f886cd6b6b2",
        // redsync 4: Extend; redislock 0.9: Refresh; pottery 3.0: extend
        "5d9dfa03c768b3ef6ae48704d407272fdf510af4", "d75bb8b5bd13532ddedd17762e772346e39b321e",
        "a7aba3bc5d6e99b3003da8b9d80a63b9f4092ecf", "ba015a80261b616e7a62d35df0b8e3edbe6c9414",
        // redis-semaphore 5.8: Mutex.refresh
        "4f659bff9a67be9ca096a4e9b6613b973fd8af45", "594683e49a64ebaf975caf5f8079a1d097c438f1",
        // ioredis-lock 4.0: extend
        "43b93203e0a7f088c53994ab5cc1414e0d446a97", "50f5ab4d38adaf78b662a67356cf1fe302b3e00f",
    ]),
    script(First, &[(Held, Expire, Sum), (Free, TrySet, Sum)], Number(0), &[
        // redsync 4: Extend, with the option WithSetNXOnExtend
        "2875bd3051de1b2200a1b0f47a96e35bea6f52ff", "b6b55c439e02c6f52ffb8be7ec8c0d0ac816ea79",
    ]),
    script(First, &[(Expiring, ExtendIfPositive, Number(1))], Number(0), &[
        // redis-py 8.2: extend
        "a30db67c4967b5492effd11c8bc7a86fb37de1f2", "f335028e570b0f7f958d558097d9857b8dd9b09b",
    ]),
    script(First, &[(Expiring, Extend, Number(1))], Number(0), &[
        // redis-py 3.5 to 8.1 and valkey-py 6.2: extend
        "58d4dcf1b1705933fb894a0a751915a98f52b344", "a4e8783852e6b949f9ef3a97212805108459a890",
    ]),
    script(First, &[(Expiring, Add, Number(1))], Number(0), &[
        // coredis 6.9: extend
        "c60c5e0d75e5eca357b5cf249dbfcc6f5579e480", "e03e083d81632b90688e6621ceb7b922dea67c5d",
    ]),
    script(First, &[(Held, Set, Sum)], Number(0), &[
        // rslock 0.10: extend
        "984c965c1d08918c65005bae542b14bb6bf68310", "17a49af0c4b1a9034503fa84f3570f5ca76c4cbf",
    ]),
    script(First, &[(Held, TimeLeft, Shortest)], Number(0), &[
        // pottery 3.0: locked
        "4ccf2a65ec8fe249d43a4335ecee558b399e02c1", "f5f7bd3a3aa4a63c507c1155c5ea1219b350d992",
    ]),
    script(All, &[(Free, Set, Sum)], Number(0), &[
        // redlock 4.2 and 5.0 for Node.js: acquire
        "bb830f58ceb5105e42de9e9ea6f0d16750d8059e", "e5a322e2634ef59a516e8ea150cb085afafee684",
        "96da70f7716f27d278a5218544df37fd8b0a5e4c",
    ]),
    script(All, &[(Held, Set, Sum)], Number(0), &[
        // redlock 4.2 and 5.0 for Node.js: extend
        "c354fbd866d0c8b08abebdf52c57213e7d92fde5", "ce46f80993d5dac20dd066eb301a4e37994bdbed",
        "aed6f382e410db8ba7926d4e5e9aab410bf2a78a",
    ]),
    script(Each, &[(Held, Delete, Sum)], Number(0), &[
        // redlock 4.2 and 5.0 for Node.js: release
        "5ee7f9480e9074abe19a56b8d43b2a3494019ad4", "0f0f23b9048b36752b5be114f357ba083449f908",
        "e4612211c9f8f51c257e26e056b0a654b3187242",
    ]),
    script(All, &[(Free, Set, Sum)], Number(0), &[
        // @sesamecare-oss/redlock 1.4: acquire
        "d67e695869927f000456a01f7f268117bbf92074", "1b77b94aa78451d55dfa97e18819bfbfc596cb5b",
    ]).at(1, 2),
    script(All, &[(Held, Set, Sum)], Number(0), &[
        // @sesamecare-oss/redlock 1.4: extend
        "f188702af462acfd89ee35a672cab8686ec7468d", "820e9778d2b6733e9ed771e4be90ae73a95a6f3b",
    ]).at(1, 2),
    script(Each, &[(Held, Delete, Sum)], Number(0), &[
        // @sesamecare-oss/redlock 1.4: release
        "08d946874ee60fafe1a95c0b165fd0112bdbd19c", "df51f6837dcfe303d334e6abea9aeae192bab216",
    ]).at(1, 2),
    script(First, &[(Held, Set, Done), (Free, TrySet, Done)], Nil, &[
        // redislock 0.9: Obtain
        "3fec44ffb789075acdd3dbbd12430919c5021453", "80a1b5f2cfccec3b7119ba7721d2127682b691a7",
    ]).at(0, 2),
    script(OneOrMore, &[(Held, SetAndExpire, Done), (Free, SetAndExpire, Done)], Nil, &[
        // redislock 0.10: Obtain
        "68e20c001675038abe1a0a9ddcd065a348a68c0e", "eb0c00d98f6f33b4262419a509002884540f30be",
    ]).at(0, 2),
    script(OneOrMore, &[(Held, Expire, Done)], Nil, &[
        // redislock 0.10: Refresh
        "dbf1aad1a4c25e339788c21f25ad5dbc942eecac", "5a22d7e8431313862816d4416b5e46dd70fc340d",
    ]),
    script(OneOrMore, &[(Held, Delete, Done)], Nil, &[
        // redislock 0.10: Release
        "2b261355f9c716255fa59585f58e511a70ae0e98", "9470c810040e272ee6c579d8d4331aaf6332a7b1",
    ]),
    script(First, &[(Held, TimeLeft, Sum)], Number(-3), &[
        // redislock 0.9: TTL
        "494fb43c4733369f32a0b85caf196d73c2625331", "6484da7d58920897fdc22b7f9afd1a3d47524ea8",
    ]),
    script(OneOrMore, &[(Held, TimeLeft, Shortest)], Nil, &[
        // redislock 0.10: TTL
        "9a5252557bb723e9e9d294193eb8033f9913d1b8", "66e1084c2d842a7e8c271925aae90219fac4e129",
    ]),
];
