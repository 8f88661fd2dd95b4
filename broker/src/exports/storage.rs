//! Everything that a node stores for its next start.

#[doc(hidden)]
pub use mqtt_storage::Pressure;
pub use mqtt_storage::{
    Budget, Damage, Demand, Disk, ExclusiveGroup, FileDisk, Fill, GroupLog, Health, Limits, Log, MemoryDisk, Options,
    Place, PostgresPlace, PurgeHold, QueueRoom, Recovered, RedisPlace, Reservation, Sample, SegmentFiles, SizeLimit,
    SnapshotReader, SnapshotWriter, Space, Store, StoredSnapshot, Torn, Usage, newer_format,
};
#[cfg(feature = "test-util")]
pub use mqtt_storage::{Crash, Faults, SimulatedDisk};

/// The operations that the log needs from a disk.
pub mod disk {
    #[cfg(feature = "test-util")]
    pub use mqtt_storage::disk::{Crash, Faults, SimulatedDisk};
    pub use mqtt_storage::disk::{
        Disk, Durability, Extent, FileDisk, FileName, MemoryDisk, Pending, PendingWrite, Space, WriteError,
    };
}

/// Limits of the log and of databases.
pub mod limits {
    pub use mqtt_storage::limits::{
        DATABASE_BYTES_PER_SECOND_MIN, DATABASE_CONNECT_TIMEOUT, DATABASE_HEARTBEAT_INTERVAL,
        DATABASE_HEARTBEAT_TIMEOUT, DATABASE_READ_BYTES_MAX, DATABASE_READ_GAP_BYTES_MAX, DATABASE_REQUEST_TIMEOUT,
        DATABASE_RETRY, DATABASE_SEGMENT_BYTES_MAX, DATABASE_SLOW_AFTER, DATABASE_START_TIMEOUT,
        QUEUE_MEMORY_BYTES_MAX,
    };
}

/// The interface of the write-ahead log.
pub mod log {
    pub use mqtt_storage::log::{
        Damage, ExclusiveGroup, GroupLog, Health, Limits, Log, Options, PurgeHold, Recovered, Torn, Usage,
    };
}

/// Snapshots.
pub mod snapshot {
    pub use mqtt_storage::snapshot::{BLOCK_BYTES, SnapshotReader, SnapshotWriter, StoredSnapshot};
}
