//! Kinds that Kubernetes may not know, because their CustomResourceDefinition is not installed, or not yet.

use std::{
    future::{Ready, ready},
    sync::Arc,
    time::Duration,
};

use futures_util::{Stream, StreamExt, stream};
use kube::{
    Api,
    runtime::{WatchStreamExt, watcher},
};
use tokio::{sync::watch, time::sleep};

use crate::controller::Child;

/// How often the kind is looked for while it is missing.
const LOOK_INTERVAL: Duration = Duration::from_secs(15);

/// Whether the Kubernetes cluster knows the kind. The watch on it finds that out, also when the kind is installed or removed later.
#[derive(Clone, Debug)]
pub(crate) struct Kind {
    known: Arc<watch::Sender<Option<bool>>>,
    name: &'static str,
    /// Whether everything else goes on while nobody can say whether it is there.
    is_optional: bool,
}

impl Kind {
    /// A kind that may be missing.
    pub(crate) fn optional(name: &'static str) -> Self {
        Self { known: Arc::new(watch::Sender::new(None)), name, is_optional: true }
    }

    /// One that is only taken for missing when the API server says so.
    pub(crate) fn wanted(name: &'static str) -> Self {
        Self { is_optional: false, ..Self::optional(name) }
    }

    /// Whether it was there when it was looked for last.
    pub(crate) fn is_known(&self) -> bool {
        *self.known.borrow() == Some(true)
    }

    /// Waits until it was looked for once.
    pub(crate) async fn looked_for(&self) {
        // The sender lives as long as this.
        let _ = self.known.subscribe().wait_for(Option::is_some).await;
    }

    /// Tells each time that the kind was installed.
    pub(crate) fn installed(&self) -> impl Stream<Item = ()> + Send + use<> {
        stream::unfold((self.known.subscribe(), self.clone()), |(mut changes, kind)| async {
            loop {
                changes.changed().await.ok()?;
                if kind.is_known() {
                    return Some(((), (changes, kind)));
                }
            }
        })
    }

    /// Notes that it is there, or not.
    pub(crate) fn note(&self, known: bool) {
        let changed = self.known.send_if_modified(|before| before.replace(known) != Some(known));
        if changed {
            tracing::info!(known, kind = self.name, "whether the API server knows a kind");
        }
    }

    /// A watch that begins anew while the kind is missing.
    pub(crate) fn watch<K: Child>(self, api: Api<K>, config: watcher::Config) -> impl Stream<Item = Watched<K>> + Send {
        let attempts = stream::unfold(Duration::ZERO, move |wait| {
            let (api, config) = (api.clone(), config.clone());
            async move {
                sleep(wait).await;
                Some((watcher(api, config).default_backoff().scan(false, until_missing), LOOK_INTERVAL))
            }
        });
        attempts.flatten().inspect(move |watched| match watched {
            Ok(watcher::Event::Init | watcher::Event::InitApply(_)) => {}
            Ok(_) => self.note(true),
            Err(error) if is_missing(error) => self.note(false),
            // Nobody waits for an answer that does not come.
            Err(_) if self.is_optional && self.known.borrow().is_none() => self.note(false),
            Err(_) => {}
        })
    }
}

/// What a watch tells.
type Watched<K> = watcher::Result<watcher::Event<K>>;

/// Ends a watch after it was told that the kind is missing: what it remembers is worth nothing when the kind is there again.
fn until_missing<K>(ended: &mut bool, watched: Watched<K>) -> Ready<Option<Watched<K>>> {
    if *ended {
        return ready(None);
    }
    *ended = watched.as_ref().is_err_and(is_missing);
    ready(Some(watched))
}

/// Whether the API server does not know the kind.
pub(crate) fn is_missing(error: &watcher::Error) -> bool {
    use watcher::Error::{InitialListFailed, WatchStartFailed};
    matches!(error, InitialListFailed(kube::Error::Api(status)) | WatchStartFailed(kube::Error::Api(status)) if status.code == 404)
}
