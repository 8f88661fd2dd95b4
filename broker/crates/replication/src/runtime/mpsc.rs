//! A bounded queue with many senders, within one thread.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::rc::{Rc, Weak};
use std::task::Poll;

use openraft::async_runtime::{Mpsc, MpscReceiver, MpscSender, MpscWeakSender, SendError, TryRecvError};

use super::waiters::Waiters;

pub(crate) struct LocalMpsc;

pub(crate) struct Sender<T>(Rc<Writer<T>>);

pub(crate) struct WeakSender<T>(Weak<Writer<T>>);

pub(crate) struct Receiver<T>(Rc<Channel<T>>);

/// What all senders share. The channel closes when it is dropped.
struct Writer<T>(Rc<Channel<T>>);

struct Channel<T> {
    queue: RefCell<VecDeque<T>>,
    capacity: usize,
    /// The receiver or the last sender is gone.
    is_closed: Cell<bool>,
    senders: Waiters,
    receiver: Waiters,
}

impl Mpsc for LocalMpsc {
    type Sender<T> = Sender<T>;
    type Receiver<T> = Receiver<T>;
    type WeakSender<T> = WeakSender<T>;

    fn channel<T>(capacity: usize) -> (Sender<T>, Receiver<T>) {
        let (queue, is_closed, senders, receiver) = Default::default();
        let channel = Rc::new(Channel { queue, capacity: capacity.max(1), is_closed, senders, receiver });
        (Sender(Rc::new(Writer(channel.clone()))), Receiver(channel))
    }
}

impl<T> Channel<T> {
    fn pop(&self) -> Result<T, TryRecvError> {
        let message = self.queue.borrow_mut().pop_front();
        let error = if self.is_closed.get() { TryRecvError::Disconnected } else { TryRecvError::Empty };
        message.inspect(|_| self.senders.wake()).ok_or(error)
    }
}

impl<T> MpscSender<LocalMpsc, T> for Sender<T> {
    async fn send(&self, message: T) -> Result<(), SendError<T>> {
        let channel = &self.0.0;
        // A closed channel is empty.
        let has_room = || if channel.queue.borrow().len() < channel.capacity { Poll::Ready(()) } else { Poll::Pending };
        channel.senders.until(has_room).await;
        if channel.is_closed.get() {
            return Err(SendError(message));
        }
        channel.queue.borrow_mut().push_back(message);
        channel.receiver.wake();
        Ok(())
    }

    fn downgrade(&self) -> WeakSender<T> {
        WeakSender(Rc::downgrade(&self.0))
    }
}

impl<T> MpscWeakSender<LocalMpsc, T> for WeakSender<T> {
    fn upgrade(&self) -> Option<Sender<T>> {
        self.0.upgrade().map(Sender)
    }
}

impl<T> MpscReceiver<T> for Receiver<T> {
    fn recv(&mut self) -> impl Future<Output = Option<T>> {
        let channel = &*self.0;
        channel.receiver.until(move || match channel.pop() {
            Err(TryRecvError::Empty) => Poll::Pending,
            outcome => Poll::Ready(outcome.ok()),
        })
    }

    fn try_recv(&mut self) -> Result<T, TryRecvError> {
        self.0.pop()
    }
}

impl<T> Clone for Sender<T> {
    fn clone(&self) -> Self {
        Sender(self.0.clone())
    }
}

impl<T> Clone for WeakSender<T> {
    fn clone(&self) -> Self {
        WeakSender(self.0.clone())
    }
}

impl<T> Drop for Writer<T> {
    fn drop(&mut self) {
        self.0.is_closed.set(true);
        self.0.receiver.wake();
    }
}

impl<T> Drop for Receiver<T> {
    fn drop(&mut self) {
        self.0.is_closed.set(true);
        // Those who wait for an answer to a queued message learn that none comes.
        self.0.queue.take();
        self.0.senders.wake();
    }
}
