//! Fuzz tests of every decoder of external input: with a stored corpus that includes real packets, and with mutations
//! of it. Decoders must not panic, hang, take much memory, or contradict themselves.
//!
//! `broker/tests/fuzz/run 3600` runs each target for an hour under libFuzzer, which sees what code an input reaches and goes on from
//! those that reach more. Add inputs that fail to `corpus/`, and some of those that it has found.

#![allow(clippy::unwrap_used, missing_docs)]
#![allow(clippy::disallowed_methods, reason = "these processes live in real time")]

mod backups;
#[cfg(fuzzing)]
mod coverage;
mod files;
mod mutation;
mod packets;
mod peers;
mod queue_segments;
mod streams;

use mqtt_test_support::memory::Counting;

#[global_allocator]
static ALLOCATOR: Counting = Counting;
