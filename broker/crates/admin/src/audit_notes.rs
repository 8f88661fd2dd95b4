//! What a handler tells the log of requests.

/// An extension of a response: what the request was to do, where its path and query do not say it.
#[derive(Clone)]
pub(super) struct Audited(pub String);

/// An extension of a response: the request has failed before its caller had proven who it is.
#[derive(Clone, Copy)]
pub(super) struct Unproven;
