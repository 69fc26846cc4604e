//! The option that limits single databases.

use super::sizes::Size;
use kvraft_store::{DATABASES, DatabaseLimit, Policy};

#[derive(clap::Args, Clone, Debug)]
pub(crate) struct DatabaseLimits {
    /// Maximum size of a database, such as 1=500MB:allkeys-lru for a cache in database 1.
    ///
    /// At the limit, the policy noeviction refuses writes, and is the default. allkeys-lru deletes
    /// the least recently used keys, and volatile-lru does so only for keys with a TTL. Give all
    /// servers the same limits: those of the leader apply.
    #[arg(long, value_name = "N=BYTES[:POLICY],…", value_delimiter = ',', value_parser = split)]
    database_limit: Vec<Settings>,
}

/// The limits between two commas: none, one, or several with spaces or semicolons between them.
type Settings = Vec<Setting>;

#[derive(Clone, Debug)]
struct Setting {
    limit: DatabaseLimit,
    size: Size,
}

impl DatabaseLimits {
    fn all(&self) -> Vec<DatabaseLimit> {
        self.database_limit.iter().flatten().map(|it| it.limit).collect()
    }

    /// Returns the limits, if they make sense in a store of this size.
    pub(crate) fn get(&self, max_data: usize) -> Result<Vec<DatabaseLimit>, String> {
        let limits = self.all();
        for (at, &DatabaseLimit { database, bytes, .. }) in limits.iter().enumerate() {
            if limits[..at].iter().any(|it| it.database == database) {
                return Err(format!("--database-limit names database {database} twice: keep one"));
            }
            if bytes >= max_data {
                return Err(format!(
                    "--database-limit gives database {database} {bytes} bytes, but the whole store \
                     is full at {max_data}. Lower the limit, or raise --max-data"
                ));
            }
        }
        Ok(limits)
    }

    pub(crate) fn warn_of_likely_mistakes(&self, max_data: usize) {
        let mut sum: usize = 0;
        for Setting { limit, size } in self.database_limit.iter().flatten() {
            size.warn_if_doubtful(&format!("the --database-limit of database {}", limit.database));
            sum = sum.saturating_add(limit.bytes);
        }
        if sum > 0 && sum >= max_data {
            log::warn!(
                "--database-limit allows {sum} bytes in all, but --max-data is {max_data}. If one \
                 group has these databases, it can refuse all writes before any of them evicts. \
                 Lower the limits, or raise --max-data"
            );
        }
    }

    /// See [`DatabaseLimit::bits`].
    pub(crate) fn bits(&self) -> u64 {
        DatabaseLimit::bits(&self.all())
    }
}

fn split(text: &str) -> Result<Settings, String> {
    let text = text.split('=').map(str::trim).collect::<Vec<_>>().join("=");
    let mut limits: Vec<String> = Vec::new();
    for word in text.replace([';', '"', '\''], " ").split_whitespace() {
        match limits.last_mut() {
            Some(limit) if !word.contains('=') => limit.extend([" ", word]),
            _ => limits.push(word.into()),
        }
    }
    limits.iter().map(|it| parse(it)).collect()
}

fn parse(text: &str) -> Result<Setting, String> {
    if !cfg!(feature = "types") {
        return Err("limits for databases need a build with the feature 'types'".into());
    }
    let (number, rest) = text
        .split_once('=')
        .ok_or("it needs a database and a size, as in 1=500MB or 1=500MB:allkeys-lru")?;
    let number = number.to_ascii_lowercase();
    let Ok(database @ ..DATABASES) = number.trim_start_matches("db").parse::<u8>() else {
        return Err(format!("'{number}' is not a database from 0 to {}", DATABASES - 1));
    };
    let (size, name) = rest.split_once(':').unwrap_or((rest, Policy::NoEviction.name()));
    let letters = |name: &str| name.replace([' ', '-', '_'], "").to_ascii_lowercase();
    let Some(policy) = Policy::ALL.into_iter().find(|it| letters(it.name()) == letters(name))
    else {
        let known = Policy::ALL.map(Policy::name).join(", ");
        return Err(format!("there is no policy '{name}'. The policies are {known}"));
    };
    let size = Size::parse(size)?;
    match size.bytes {
        0 => {
            Err("a size of 0 would refuse all writes. For no limit, leave out the database".into())
        }
        bytes => Ok(Setting { limit: DatabaseLimit { database, bytes, policy }, size }),
    }
}
