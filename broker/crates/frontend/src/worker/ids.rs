//! The numbers and names that a worker hands out.

use mqtt_model::identity::ClientId;
use mqtt_model::message::WILL_SERIAL;
use rand::rngs::{SmallRng, StdRng};
use rand::{Rng, SeedableRng};

pub(crate) struct Ids {
    generation: u32,
    token: u32,
    serial: u64,
    client_ids: StdRng,
}

impl Ids {
    pub(crate) fn new(seed: u64, client_id_seed: [u8; 32]) -> Ids {
        let serial = SmallRng::seed_from_u64(seed ^ 0x005e_71a1).random();
        Ids { generation: 0, token: 0, serial, client_ids: StdRng::from_seed(client_id_seed) }
    }

    /// The generation of a new connection.
    pub(crate) fn generation(&mut self) -> u32 {
        self.generation = self.generation.wrapping_add(1);
        self.generation
    }

    /// A token that no pending request of this worker has.
    pub(crate) fn token(&mut self) -> u32 {
        self.token = (self.token + 1) % crate::worker::members::HANDOVER_TOKEN;
        self.token
    }

    /// A number that identifies a message on all workers of all nodes for as long as necessary: workers count from
    /// random 64-bit numbers.
    pub(crate) fn serial(&mut self) -> u64 {
        self.serial = self.serial % (WILL_SERIAL - 1) + 1;
        self.serial
    }

    /// A client id that cannot be guessed from those of other clients.
    pub(crate) fn client_id(&mut self) -> ClientId {
        format!("auto-{:032x}", self.client_ids.random::<u128>()).into()
    }
}
