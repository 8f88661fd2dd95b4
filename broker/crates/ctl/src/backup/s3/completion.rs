//! Completes an upload. That may take a server minutes, and if its answer is lost, a repetition finds no upload. So the object itself
//! counts as an answer too.

use std::pin::pin;
use std::time::Duration;

use object_store::MultipartId;
use object_store::aws::AmazonS3;
use object_store::multipart::{MultipartStore as _, PartId};
use object_store::path::Path;
use tokio::time::{Instant, sleep, timeout};

use super::download::get;
use super::element;

/// A backup ends with a checksum of all of it, so these bytes tell it from an earlier object of its name and size.
const TAIL_BYTES: usize = 1024;
const LOOK_INTERVAL: Duration = Duration::from_secs(3);
/// After an error, the object may appear for twice as long as the request took, within these bounds.
const GRACE_MIN: Duration = Duration::from_secs(30);
const GRACE_MAX: Duration = Duration::from_secs(300);
/// After these, no object appears.
const REFUSALS: [&str; 5] = ["AccessDenied", "EntityTooLarge", "EntityTooSmall", "InvalidPart", "InvalidPartOrder"];

/// The size and the last bytes of what was uploaded.
#[derive(Default)]
pub(super) struct Ending {
    size: u64,
    tail: Vec<u8>,
}

impl Ending {
    pub(super) fn add(&mut self, part: &[u8]) {
        self.size += part.len() as u64;
        self.tail.extend_from_slice(&part[part.len().saturating_sub(TAIL_BYTES)..]);
        self.tail.drain(..self.tail.len().saturating_sub(TAIL_BYTES));
    }

    async fn until_stored(&self, store: &AmazonS3, key: &Path) {
        loop {
            sleep(LOOK_INTERVAL).await;
            let found = get(store.clone(), key.clone(), self.size - self.tail.len() as u64..self.size).await;
            if found.is_ok_and(|(object, tail)| object.size == self.size && tail == self.tail) {
                return;
            }
        }
    }
}

pub(super) async fn complete(
    store: AmazonS3,
    key: Path,
    id: MultipartId,
    parts: Vec<PartId>,
    ending: Ending,
) -> object_store::Result<()> {
    let began = Instant::now();
    let mut stored = pin!(ending.until_stored(&store, &key));
    let answer = tokio::select! {
        answer = store.complete_multipart(&key, &id, parts) => answer,
        () = &mut stored => return Ok(()),
    };
    let Err(error) = answer else { return Ok(()) };
    if element(&error.to_string(), "Code").is_some_and(|code| REFUSALS.contains(&code)) {
        return Err(error);
    }
    timeout((2 * began.elapsed()).clamp(GRACE_MIN, GRACE_MAX), stored).await.map_err(|_| error)
}
