//! Measures the memory that a piece of work allocates on its thread. What libraries in C allocate is not seen.
//!
//! A test program makes [`Counting`] its global allocator.

use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;

/// Beyond this an allocation fails, which ends the tests before a runaway decoder takes the machine.
const THREAD_BYTES_MAX: isize = 1 << 30;

thread_local! {
    static IN_USE: Cell<isize> = const { Cell::new(0) };
    static PEAK: Cell<isize> = const { Cell::new(0) };
    static TOTAL: Cell<isize> = const { Cell::new(0) };
}

/// Does some work, and fails if it ever has more than so many bytes allocated.
#[track_caller]
pub fn within<T>(bytes_max: usize, work: impl FnOnce() -> T) -> T {
    let before = IN_USE.get();
    PEAK.set(before);
    let result = work();
    let peak = (PEAK.get() - before) as usize;
    assert!(peak <= bytes_max, "took {peak} bytes of memory, more than {bytes_max}");
    result
}

/// Does some work, and returns its result with the bytes that stay allocated.
pub fn retained_by<T>(work: impl FnOnce() -> T) -> (T, isize) {
    let before = IN_USE.get();
    (work(), IN_USE.get() - before)
}

/// Does some work, and returns its result with the bytes of all of its allocations, freed or not.
pub fn allocated_by<T>(work: impl FnOnce() -> T) -> (T, isize) {
    let before = TOTAL.get();
    (work(), TOTAL.get().wrapping_sub(before))
}

pub struct Counting;

/// Counts a change of the bytes in use, if there is room for it.
fn admits(change: isize) -> bool {
    let in_use = IN_USE.get().saturating_add(change);
    PEAK.set(PEAK.get().max(in_use));
    TOTAL.set(TOTAL.get().wrapping_add(change.max(0)));
    if in_use <= THREAD_BYTES_MAX {
        IN_USE.set(in_use);
    }
    in_use <= THREAD_BYTES_MAX
}

// SAFETY: every request goes to the system's allocator unchanged, or fails.
unsafe impl GlobalAlloc for Counting {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        if !admits(layout.size() as isize) {
            return std::ptr::null_mut();
        }
        // SAFETY: the caller promises the same.
        unsafe { System.alloc(layout) }
    }

    unsafe fn realloc(&self, block: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        if !admits(size as isize - layout.size() as isize) {
            return std::ptr::null_mut();
        }
        // SAFETY: the caller promises the same.
        unsafe { System.realloc(block, layout, size) }
    }

    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        admits(-(layout.size() as isize));
        // SAFETY: the caller promises the same.
        unsafe { System.dealloc(block, layout) }
    }
}
