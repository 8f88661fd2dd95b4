//! Hints to the processor and the kernel about memory accesses. They affect only speed; without support for them, they
//! do nothing.

use std::mem;

/// Smaller allocations need no huge pages.
const HUGE_BYTES_MIN: usize = 4 << 20;

/// Size of a cache line.
#[cfg(target_arch = "x86_64")]
const LINE_BYTES: usize = 64;

/// Asks the processor to load `value` into its caches, without waiting.
#[inline(always)]
pub(super) fn fetch<T>(value: &T) {
    #[cfg(target_arch = "x86_64")]
    {
        use std::arch::x86_64::{_MM_HINT_T0, _mm_prefetch};
        for line in (0..mem::size_of::<T>()).step_by(LINE_BYTES) {
            // SAFETY: prefetching has no visible effect, and the address is within an existing value.
            unsafe { _mm_prefetch::<_MM_HINT_T0>(std::ptr::from_ref(value).cast::<i8>().add(line)) };
        }
    }
    #[cfg(not(target_arch = "x86_64"))]
    let _ = value;
}

/// Asks for huge pages for the allocation of `items`, if it is large. Random accesses would otherwise exceed the
/// processor's cache of page addresses. To be called before the memory is used.
pub(super) fn prefer_huge_pages<T>(items: &Vec<T>) {
    if items.capacity() * mem::size_of::<T>() >= HUGE_BYTES_MIN {
        mqtt_platform::prefer_huge_pages(items);
    }
}
