//! Limits the clients by the file descriptors of the process.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use mqtt_runtime::descriptors::{raise_limit, reserve};

/// The number of clients that the process has descriptors for, and the current number on all listeners.
#[derive(Debug)]
pub struct ClientCapacity {
    clients_max: u64,
    clients: AtomicU64,
    /// Those of them whose TLS handshake has lasted longer than `connect_ms`, and goes on.
    pub(crate) slow_handshakes: AtomicU64,
    /// Connections closed because the limit was reached.
    pub refused: AtomicU64,
}

impl Default for ClientCapacity {
    fn default() -> Self {
        ClientCapacity {
            clients_max: u64::MAX,
            clients: AtomicU64::new(0),
            slow_handshakes: AtomicU64::new(0),
            refused: AtomicU64::new(0),
        }
    }
}

impl ClientCapacity {
    /// Raises the process's limit of descriptors as far as the system allows, and reserves some of them.
    pub fn of_process() -> Arc<ClientCapacity> {
        let descriptors = match raise_limit() {
            Ok(descriptors) => descriptors,
            Err(error) => {
                tracing::warn!(%error, "cannot read or raise the limit of file descriptors (RLIMIT_NOFILE)");
                return Arc::default();
            }
        };
        let clients_max = clients_max(descriptors);
        tracing::info!(descriptors, clients_max, "limit of file descriptors");
        Arc::new(ClientCapacity { clients_max, ..ClientCapacity::default() })
    }

    /// Counts a client. False if there are too many.
    pub(super) fn enter(&self) -> bool {
        if self.clients.fetch_add(1, Ordering::Relaxed) < self.clients_max {
            return true;
        }
        self.leave();
        self.refused.fetch_add(1, Ordering::Relaxed);
        false
    }

    /// The number of further clients that there are descriptors for.
    pub(crate) fn free(&self) -> u64 {
        self.clients_max.saturating_sub(self.clients.load(Ordering::Relaxed))
    }

    /// Stops counting a client.
    pub(super) fn leave(&self) {
        self.clients.fetch_sub(1, Ordering::Relaxed);
    }
}

fn clients_max(descriptors: u64) -> u64 {
    descriptors - reserve(descriptors)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_leave_a_reserve() {
        assert_eq!(clients_max(120), 60);
        assert_eq!([1024, 2048, 65_536].map(clients_max), [1024 - 256, 2048 - 512, 65_536 - 1024]);
        let capacity = ClientCapacity { clients_max: 1, ..ClientCapacity::default() };
        assert!(capacity.enter() && !capacity.enter());
        assert_eq!(capacity.refused.load(Ordering::Relaxed), 1);
        capacity.leave();
        assert!(capacity.enter());
    }
}
