//! The memory of a stored user in a replica, as the broker's allocator counts it.

use std::ffi::CStr;
use std::ptr::null_mut;

use mqtt_model::cluster_version::ClusterVersion;
use mqtt_model::identity::NodeIncarnation;
use mqtt_shard::users::UserCommand;
use mqtt_shard::{Command, Entry, Numbered, Shard};

use super::{put, user};

const BATCHES: u64 = 100;
const BATCH_USERS: u64 = 1_000;

fn thread_bytes() -> u64 {
    let read = |name: &CStr| {
        let (mut bytes, mut size) = (0_u64, size_of::<u64>());
        // SAFETY: both counters are of the type `uint64_t`, and both pointers are valid for writing.
        let error =
            unsafe { tikv_jemalloc_sys::mallctl(name.as_ptr(), (&raw mut bytes).cast(), &raw mut size, null_mut(), 0) };
        assert_eq!(error, 0, "{name:?}");
        bytes
    };
    read(c"thread.allocated").wrapping_sub(read(c"thread.deallocated"))
}

#[test]
#[ignore = "e2e/test simulation"]
fn a_user_with_a_generated_password_and_a_role_takes_under_200_bytes() {
    let (mut shard, origin, user) = (Shard::default(), NodeIncarnation::default(), user("device"));
    let batches = (0..BATCHES).map(|batch| {
        let changes =
            (0..BATCH_USERS).map(|number| put(&format!("device-{batch:04}{number:03}"), user.clone())).collect();
        Command::Users(Box::new(UserCommand::Change { batch: (origin, batch), changes, is_store_full: false }))
    });
    let before = thread_bytes();
    for (seq, command) in (1..).zip([Command::SetVersion(ClusterVersion::NEWEST)].into_iter().chain(batches)) {
        let entry = Entry { now_ms: 1_800_000_000_000, commands: vec![Numbered { origin, seq, command }] };
        shard.apply_entry(entry, &mut Vec::new());
    }
    let bytes = thread_bytes().wrapping_sub(before) / (BATCHES * BATCH_USERS);
    println!("{bytes} bytes for each user");
    assert!((100..200).contains(&bytes), "{bytes}");
}
