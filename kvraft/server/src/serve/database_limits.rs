//! The option that limits single databases.

use super::any_size;
use kvraft_store::DATABASES;
use kvraft_store::internal::{DatabaseLimit, Policy};

#[derive(clap::Args, Clone, Debug)]
pub struct DatabaseLimits {
    /// Maximum size of a database, such as 1=500MB:allkeys-lru for a cache in database 1.
    ///
    /// At the limit, the policy noeviction refuses writes, and is the default. allkeys-lru deletes
    /// the least recently used keys, and volatile-lru does so only for keys with a TTL. Give all
    /// servers the same limits: those of the leader apply.
    #[arg(long, value_name = "N=BYTES[:POLICY],…", value_delimiter = ',', value_parser = parse)]
    database_limit: Vec<DatabaseLimit>,
}

impl DatabaseLimits {
    /// Returns the limits, if they make sense in a store of this size.
    pub fn get(&self, max_data: usize) -> Result<Vec<DatabaseLimit>, String> {
        let limits = &self.database_limit;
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
        Ok(limits.clone())
    }

    /// See [`DatabaseLimit::bits`].
    pub fn bits(&self) -> u64 {
        DatabaseLimit::bits(&self.database_limit)
    }
}

fn parse(text: &str) -> Result<DatabaseLimit, String> {
    if !cfg!(feature = "types") {
        return Err("limits for databases need a build with the feature 'types'".into());
    }
    let (number, rest) = text
        .trim()
        .split_once('=')
        .ok_or("it needs a database and a size, as in 1=500MB or 1=500MB:allkeys-lru")?;
    let Ok(database @ ..DATABASES) = number.parse::<u8>() else {
        return Err(format!("'{number}' is not a database from 0 to {}", DATABASES - 1));
    };
    let (size, name) = rest.split_once(':').unwrap_or((rest, Policy::NoEviction.name()));
    let Some(policy) = Policy::ALL.into_iter().find(|it| it.name() == name) else {
        let known = Policy::ALL.map(Policy::name).join(", ");
        return Err(format!("there is no policy '{name}'. The policies are {known}"));
    };
    match any_size(size)? {
        0 => {
            Err("a size of 0 would refuse all writes. For no limit, leave out the database".into())
        }
        bytes => Ok(DatabaseLimit { database, bytes, policy }),
    }
}
