//! The place where a node stores its state: its configuration ([`Place`]), and its open handle ([`Store`]).

use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::{fmt, io};

use mqtt_model::identity::{Incarnation, NodeId, NodeIncarnation};

use super::disk::database::postgres::PostgresPlace;
use super::disk::database::redis::RedisPlace;
use super::disk::database::{Claimant, Database};
use super::disk::{Disk, FileDisk, MemoryDisk};
use super::format::{self, Sample};
use super::log::Limits;
use super::node_identity;
use crate::limits;

/// Where a node stores its state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Place {
    /// Nowhere: it is lost with the process.
    Memory,
    /// In the files of a directory.
    Directory(PathBuf),
    /// In a PostgreSQL database.
    Postgres(Box<PostgresPlace>),
    /// In Redis or Valkey.
    Redis(Box<RedisPlace>),
}

impl Place {
    /// Its name in the admin API.
    pub fn engine(&self) -> &'static str {
        match self {
            Place::Memory => "memory",
            Place::Directory(_) => "files",
            Place::Postgres(_) => "postgres",
            Place::Redis(_) => "redis",
        }
    }

    /// Whether other nodes can reach the state that a node has here.
    pub fn is_shared(&self) -> bool {
        matches!(self, Place::Postgres(_) | Place::Redis(_))
    }
}

impl fmt::Display for Place {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Place::Memory => formatter.write_str("memory, until the process ends"),
            Place::Directory(path) => {
                write!(formatter, "the data directory {}", std::path::absolute(path).as_ref().unwrap_or(path).display())
            }
            Place::Postgres(_) => formatter.write_str("PostgreSQL"),
            Place::Redis(_) => formatter.write_str("Redis"),
        }
    }
}

/// The place that this process uses. Clones are for other threads.
#[derive(Clone)]
pub struct Store {
    /// The node's id there, and the number of this start.
    pub origin: NodeIncarnation,
    engine: Engine,
}

#[derive(Clone)]
enum Engine {
    Memory,
    Directory(PathBuf),
    Database(Database),
}

impl Store {
    /// Counts one more start of the node that has its state in `place`; in a database it is the one called `node`. A new node gets the
    /// id `fresh`. Durable when this returns.
    pub async fn open(place: &Place, node: &str, fresh: NodeId) -> io::Result<Store> {
        let (engine, origin) = match place {
            Place::Memory => (Engine::Memory, NodeIncarnation { node: fresh, incarnation: Incarnation(1) }),
            Place::Directory(path) => {
                // Two processes that start together must not both give a new directory an id.
                let lock = FileDisk::lock(path)?;
                let origin = node_identity::register_start(path, fresh);
                lock.unlock()?;
                (Engine::Directory(path.clone()), origin.map_err(|error| about_directory(path, &error))?)
            }
            Place::Postgres(place) => in_database(place.open(node, Claimant::Itself(fresh)).await)?,
            Place::Redis(place) => in_database(place.open(node, Claimant::Itself(fresh)).await)?,
        };
        Ok(Store { origin, engine })
    }

    /// The same if this release reads the stored data: its files, and their content according to `check`. Otherwise a directory stays
    /// as it is, and so do the files in a database.
    pub async fn open_checked(
        place: &Place,
        node: &str,
        fresh: NodeId,
        check: impl Fn(&Sample) -> io::Result<()>,
    ) -> io::Result<Store> {
        if let Place::Directory(path) = place
            && let Some(known) = node_identity::node(path)
        {
            let sample = format::sample_directory(path, known.0).await;
            sample.and_then(|sample| check(&sample)).map_err(|error| about_directory(path, &error))?;
        }
        let store = Store::open(place, node, fresh).await?;
        if place.is_shared() {
            store.check(check).await?;
        }
        Ok(store)
    }

    /// Checks the files of a database as [`Store::open_checked`] does.
    pub async fn check(&self, check: impl Fn(&Sample) -> io::Result<()>) -> io::Result<()> {
        let sample = format::sample_disk(&self.disk()?, self.origin.node.0).await;
        sample.and_then(|sample| check(&sample)).map_err(|error| about_database(&error))
    }

    /// The state of another node, called `node`, whose last process made the start `gone` and is given up: from now on that process
    /// can write nothing more. The node itself can start again when the returned value, and what was opened on it, is dropped.
    ///
    /// # Errors
    /// If the node has started since, or has its state elsewhere.
    pub async fn open_in_place_of(place: &Place, node: &str, gone: NodeIncarnation) -> io::Result<Store> {
        let (engine, origin) = match place {
            Place::Memory | Place::Directory(_) => return Err(io::ErrorKind::Unsupported.into()),
            Place::Postgres(place) => in_database(place.open(node, Claimant::InPlaceOf(gone)).await)?,
            Place::Redis(place) => in_database(place.open(node, Claimant::InPlaceOf(gone)).await)?,
        };
        Ok(Store { origin, engine })
    }

    /// Makes the next start of the node count from `start`, if that is higher.
    pub fn raise_start(&self, start: u64) -> io::Result<()> {
        match &self.engine {
            Engine::Memory => {}
            Engine::Directory(path) => node_identity::raise_start(path, self.origin.node, start)?,
            Engine::Database(database) => database.raise_start(start),
        }
        Ok(())
    }

    /// The disk for a [`Log`](super::Log). Fails if another process uses the place.
    pub fn disk(&self) -> io::Result<Rc<dyn Disk>> {
        Ok(match &self.engine {
            Engine::Memory => Rc::new(MemoryDisk::without_segments()),
            Engine::Directory(path) => Rc::new(FileDisk::open(path)?),
            Engine::Database(database) => Rc::new(database.clone()),
        })
    }

    /// The limits that suit the place.
    pub fn limits(&self) -> Limits {
        let mut limits = Limits::default();
        if let Engine::Database(_) = &self.engine {
            limits.segment_bytes_max = limits::DATABASE_SEGMENT_BYTES_MAX;
        }
        limits
    }
}

fn about_directory(path: &Path, error: &io::Error) -> io::Error {
    io::Error::new(error.kind(), format!("data directory {}: {error}", path.display()))
}

fn about_database(error: &io::Error) -> io::Error {
    io::Error::new(error.kind(), format!("storage.url: {error}"))
}

fn in_database(opened: io::Result<(Database, NodeIncarnation)>) -> io::Result<(Engine, NodeIncarnation)> {
    let (database, origin) = opened.map_err(|error| about_database(&error))?;
    Ok((Engine::Database(database), origin))
}
