//! Runs a target under libFuzzer. The broker must be compiled with coverage: see the script `run` beside this file.

use std::cell::OnceCell;
use std::ffi::{CString, c_char, c_int};
use std::path::Path;

// Contains libFuzzer itself.
use libfuzzer_sys as _;

type Target = Box<dyn Fn(&[u8])>;

thread_local! {
    static TARGET: OnceCell<Target> = const { OnceCell::new() };
}

unsafe extern "C" {
    fn LLVMFuzzerRunDriver(
        argc: *mut c_int,
        argv: *mut *mut *mut c_char,
        callback: extern "C" fn(*const u8, usize) -> c_int,
    ) -> c_int;
}

extern "C" fn run_target(data: *const u8, size: usize) -> c_int {
    let input = match size {
        0 => &[][..],
        // SAFETY: libFuzzer gives `size` bytes, which stay until this returns.
        _ => unsafe { std::slice::from_raw_parts(data, size) },
    };
    TARGET.with(|target| target.get().expect("set before the first input")(input));
    0
}

/// Runs `target` for `FUZZ_SECONDS`, then ends the process. What it finds goes to the folder `FUZZ_FOUND`.
pub(crate) fn fuzz(name: &str, corpus: &[Vec<u8>], target: impl Fn(&[u8]) + 'static) {
    let variable = |name| std::env::var(name).unwrap_or_else(|_| panic!("{name} is set by tests/fuzz/run"));
    let found = Path::new(&variable("FUZZ_FOUND")).join(name);
    std::fs::create_dir_all(&found).unwrap();
    for (number, input) in corpus.iter().enumerate() {
        std::fs::write(found.join(format!("kept-{number}")), input).unwrap();
    }
    let arguments = [
        "fuzz".to_string(),
        format!("-max_total_time={}", variable("FUZZ_SECONDS")),
        format!("-artifact_prefix={}-failed-", found.display()),
        "-timeout=10".to_string(),
        // It also covers what Zstandard allocates.
        "-rss_limit_mb=1024".to_string(),
        "-max_len=4096".to_string(),
        "-print_final_stats=1".to_string(),
        found.display().to_string(),
    ];
    TARGET.with(|now| assert!(now.set(Box::new(target)).is_ok(), "one target in each process"));
    // libFuzzer writes the input down when the process aborts.
    let report = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        report(panic);
        std::process::abort();
    }));
    let arguments = arguments.map(|argument| CString::new(argument).unwrap().into_raw());
    let mut count = arguments.len() as c_int;
    let mut list = arguments.as_ptr().cast_mut();
    // SAFETY: the arguments are C strings that are never freed, and there are as many as it says.
    let code = unsafe { LLVMFuzzerRunDriver(&mut count, &mut list, run_target) };
    std::process::exit(code);
}
