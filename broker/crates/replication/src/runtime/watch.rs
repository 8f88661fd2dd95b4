//! A channel for the latest value, within one thread.

use std::cell::{Cell, Ref, RefCell};
use std::rc::Rc;
use std::task::Poll;

use openraft::async_runtime::watch::{RecvError, SendError, Watch, WatchReceiver, WatchSender};

use super::waiters::Waiters;

pub(crate) struct LocalWatch;

pub(crate) struct Sender<T>(Rc<Writer<T>>);

pub(crate) struct Receiver<T> {
    channel: Rc<Channel<T>>,
    seen: u64,
}

/// What all senders share. The channel closes when it is dropped.
struct Writer<T>(Rc<Channel<T>>);

struct Channel<T> {
    value: RefCell<T>,
    version: Cell<u64>,
    is_closed: Cell<bool>,
    waiters: Waiters,
}

impl Watch for LocalWatch {
    type Sender<T> = Sender<T>;
    type Receiver<T> = Receiver<T>;
    type Ref<'a, T: 'a> = Ref<'a, T>;

    fn channel<T>(value: T) -> (Sender<T>, Receiver<T>) {
        let (version, is_closed, waiters) = Default::default();
        let channel = Rc::new(Channel { value: RefCell::new(value), version, is_closed, waiters });
        (Sender(Rc::new(Writer(channel.clone()))), Receiver { channel, seen: 0 })
    }
}

impl<T> Sender<T> {
    fn channel(&self) -> &Rc<Channel<T>> {
        &self.0.0
    }

    fn announce(&self) {
        self.channel().version.update(|version| version + 1);
        self.channel().waiters.wake();
    }
}

impl<T> WatchSender<LocalWatch, T> for Sender<T> {
    fn send(&self, value: T) -> Result<(), SendError<T>> {
        if Rc::strong_count(self.channel()) == 1 {
            return Err(SendError(value));
        }
        self.channel().value.replace(value);
        self.announce();
        Ok(())
    }

    fn send_if_modified<F: FnOnce(&mut T) -> bool>(&self, modify: F) -> bool {
        let is_modified = modify(&mut self.channel().value.borrow_mut());
        if is_modified {
            self.announce();
        }
        is_modified
    }

    fn borrow_watched(&self) -> Ref<'_, T> {
        self.channel().value.borrow()
    }

    fn subscribe(&self) -> Receiver<T> {
        Receiver { channel: self.channel().clone(), seen: self.channel().version.get() }
    }
}

impl<T> WatchReceiver<LocalWatch, T> for Receiver<T> {
    async fn changed(&mut self) -> Result<(), RecvError> {
        let Receiver { channel, seen } = self;
        let poll = || match channel.version.get() {
            version if std::mem::replace(seen, version) != version => Poll::Ready(Ok(())),
            _ if channel.is_closed.get() => Poll::Ready(Err(RecvError(()))),
            _ => Poll::Pending,
        };
        channel.waiters.until(poll).await
    }

    fn borrow_watched(&self) -> Ref<'_, T> {
        self.channel.value.borrow()
    }

    fn borrow_and_update(&mut self) -> Ref<'_, T> {
        self.seen = self.channel.version.get();
        self.channel.value.borrow()
    }
}

impl<T> Clone for Sender<T> {
    fn clone(&self) -> Self {
        Sender(self.0.clone())
    }
}

impl<T> Clone for Receiver<T> {
    fn clone(&self) -> Self {
        Receiver { channel: self.channel.clone(), seen: self.seen }
    }
}

impl<T> Drop for Writer<T> {
    fn drop(&mut self) {
        self.0.is_closed.set(true);
        self.0.waiters.wake();
    }
}
