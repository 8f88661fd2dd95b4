//! How tasks that run beside the reconciles ask for one.

use std::{
    collections::BTreeSet,
    sync::{Arc, Mutex},
};

use futures_util::{Stream, stream};
use kube::runtime::reflector::ObjectRef;
use tokio::sync::Notify;

use crate::{
    broker::{names::Names, stored::Stored},
    mutex::lock,
};

/// The brokers that are to be reconciled.
#[derive(Default)]
pub(super) struct Wakeups {
    /// Their namespaces and names.
    due: Mutex<BTreeSet<(String, String)>>,
    news: Notify,
}

/// Asks for reconciles of one broker.
#[derive(Clone)]
pub(super) struct Wakeup {
    pub all: Arc<Wakeups>,
    pub broker: Names,
}

impl Wakeups {
    /// Each broker when a reconcile of it was asked for.
    pub(super) fn stream(self: Arc<Self>) -> impl Stream<Item = ObjectRef<Stored>> + Send {
        stream::unfold(self, |wakeups| async move {
            loop {
                let due = lock(&wakeups.due).pop_first();
                match due {
                    Some((namespace, name)) => return Some((ObjectRef::new(&name).within(&namespace), wakeups)),
                    None => wakeups.news.notified().await,
                }
            }
        })
    }
}

impl Wakeup {
    pub(super) fn reconcile(&self) {
        lock(&self.all.due).insert((self.broker.namespace.clone(), self.broker.broker.clone()));
        self.all.news.notify_one();
    }
}
