//! Tasks that join a channel of a released type to one of the inner type. Each ends, and closes the other side, when either side closes.

use tokio::sync::{mpsc, oneshot, watch};

/// Converts each batch of `from`, and sends it to `to` without what `B` cannot express.
pub(super) fn batches<A, B>(mut from: mpsc::UnboundedReceiver<Vec<A>>, to: mpsc::UnboundedSender<Vec<B>>)
where
    A: TryInto<B> + Send + 'static,
    B: Send + 'static,
{
    tokio::spawn(async move {
        while let Some(Some(batch)) = unless(to.closed(), from.recv()).await {
            _ = to.send(batch.into_iter().filter_map(|item| item.try_into().ok()).collect());
        }
    });
}

/// Converts each request of `from`, and waits until `to` has room for it.
pub(super) fn requests<A, B>(mut from: mpsc::Receiver<A>, to: mpsc::Sender<B>)
where
    A: Into<B> + Send + 'static,
    B: Send + 'static,
{
    tokio::spawn(async move {
        while let Some(Some(request)) = unless(to.closed(), from.recv()).await {
            _ = to.send(request.into()).await;
        }
    });
}

/// Converts each new value of `from`, and publishes it in `to`.
pub(super) fn changes<A, B>(mut from: watch::Receiver<A>, to: watch::Sender<B>)
where
    A: Into<B> + Clone + Send + Sync + 'static,
    B: Send + Sync + 'static,
{
    tokio::spawn(async move {
        while let Some(Ok(())) = unless(to.closed(), from.changed()).await {
            to.send_replace(from.borrow_and_update().clone().into());
        }
    });
}

/// A sender whose answer is converted and sent to `to`.
pub(super) fn answer<A: Send + 'static, B: Send + 'static>(
    mut to: oneshot::Sender<B>,
    convert: fn(A) -> B,
) -> oneshot::Sender<A> {
    let (sender, from) = oneshot::channel();
    tokio::spawn(async move {
        if let Some(Ok(answer)) = unless(to.closed(), from).await {
            _ = to.send(convert(answer));
        }
    });
    sender
}

/// An [`answer`] of which only the error is converted.
pub(super) fn result<T, A, B>(to: oneshot::Sender<Result<T, B>>) -> oneshot::Sender<Result<T, A>>
where
    T: Send + 'static,
    A: Into<B> + Send + 'static,
    B: Send + 'static,
{
    answer(to, |result| result.map_err(A::into))
}

pub(super) async fn unless<T>(closed: impl Future<Output = ()>, next: impl Future<Output = T>) -> Option<T> {
    tokio::select! {
        biased;
        () = closed => None,
        next = next => Some(next),
    }
}
