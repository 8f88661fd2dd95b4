//! A progress bar on standard error, if that is a terminal.

use std::io::{self, IsTerminal as _, Write as _};
use std::time::Duration;

use tokio::time::Instant;

const BAR_WIDTH: usize = 30;

/// It is erased when it is dropped.
#[derive(Default)]
pub(crate) struct Bar {
    next_at: Option<Instant>,
}

impl Bar {
    pub(crate) fn show(&mut self, done: u64, all: u64) {
        let now = Instant::now();
        if self.next_at.is_some_and(|at| now < at) {
            return;
        }
        self.next_at = Some(now + Duration::from_millis(100));
        let percent = (done.saturating_mul(100) / all.max(1)).min(100) as usize;
        self.draw(&format!("[{:BAR_WIDTH$}] {percent:3} %", "#".repeat(percent * BAR_WIDTH / 100)));
    }

    fn draw(&self, line: &str) {
        if self.next_at.is_some() && io::stderr().is_terminal() {
            // Nobody needs the bar.
            let _ = write!(io::stderr(), "\r\x1b[K{line}");
        }
    }
}

impl Drop for Bar {
    fn drop(&mut self) {
        self.draw("");
    }
}
