//! An operator that a test can start, stop and ask.

use std::{
    fs::{self, File},
    net::SocketAddr,
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
};

use mqtt_test_support::{http::Request, ports::free_address};

/// A running operator, which is killed when this is dropped.
pub(crate) struct Operator {
    pub(crate) child: Child,
    pub(crate) address: SocketAddr,
    log: PathBuf,
}

impl Operator {
    /// Starts this build's operator with its Lease in the namespace `default`; its log is beside the kubeconfig. The shell runs `prelude`
    /// first, with the operator's process id.
    pub(crate) fn start(kubeconfig: &Path, prelude: &str, arguments: &[&str]) -> Self {
        let address = free_address();
        let log = kubeconfig.with_file_name("operator.log");
        let mut command = Command::new("bash");
        command.args(["-ec", &format!("{prelude}\nexec \"$@\""), "bash", env!("CARGO_BIN_EXE_mqtt-operator")]);
        command.args(["--namespace", "default", "--log-format", "text", "--listen", &address.to_string()]);
        command.args(arguments).env("KUBECONFIG", kubeconfig).stdin(Stdio::null()).stderr(File::create(&log).unwrap());
        Self { child: command.spawn().unwrap(), address, log }
    }

    pub(crate) fn log(&self) -> String {
        fs::read_to_string(&self.log).unwrap()
    }

    /// How often it has become the leader. Panics if it has ended.
    pub(crate) fn terms(&mut self) -> usize {
        assert_eq!(self.child.try_wait().unwrap(), None, "the operator has ended:\n{}", self.log());
        self.log().matches("became leader").count()
    }
}

impl Drop for Operator {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// The answer of an operator's health or metrics.
pub(crate) fn get(address: SocketAddr, path: &str) -> std::io::Result<String> {
    Ok(Request::new(&format!("GET {path}")).send(address)?.text)
}
