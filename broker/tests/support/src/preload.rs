//! Libraries for `LD_PRELOAD`, which change what the system answers a broker.

use std::path::{Path, PathBuf};
use std::process::Command;

/// Compiles this C source in `folder`, and returns the library.
pub fn compile(folder: &Path, source: &str) -> PathBuf {
    let (file, library) = (folder.join("preload.c"), folder.join("preload.so"));
    std::fs::write(&file, source).unwrap();
    let output = Command::new("cc").args(["-shared", "-fPIC", "-o"]).arg(&library).arg(&file).output().unwrap();
    assert!(output.status.success(), "cc: {}", String::from_utf8_lossy(&output.stderr));
    library
}
