//! A thread that runs clients, and the state that they share with the thread that measures.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use anyhow::Result;
use tokio::runtime::Builder;
use tokio::sync::oneshot;

/// Its tasks have ended when it has been dropped.
pub(super) struct Thread(Option<(oneshot::Sender<()>, std::thread::JoinHandle<()>)>);

#[derive(Default)]
pub(super) struct Shared<T>(Arc<Mutex<T>>);

impl Thread {
    pub(super) fn spawn(
        name: &str,
        tasks: impl Iterator<Item = impl Future<Output = ()> + Send + 'static>,
    ) -> Result<Thread> {
        let (runtime, (alive, dropped)) = (Builder::new_current_thread().enable_all().build()?, oneshot::channel());
        for task in tasks {
            runtime.spawn(task);
        }
        let thread =
            std::thread::Builder::new().name(name.into()).spawn(move || runtime.block_on(dropped).unwrap_or(()))?;
        Ok(Thread(Some((alive, thread))))
    }
}

impl Drop for Thread {
    fn drop(&mut self) {
        if let Some((alive, thread)) = self.0.take() {
            drop(alive);
            let _ = thread.join();
        }
    }
}

impl<T> Shared<T> {
    pub(super) fn lock(&self) -> MutexGuard<'_, T> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<T> Clone for Shared<T> {
    fn clone(&self) -> Self {
        Shared(self.0.clone())
    }
}
