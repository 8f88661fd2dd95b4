//! Certificates, keys and revocation lists that the `openssl` command makes, and `openssl s_client` as a device.

use std::io::{Read as _, Write as _};
use std::net::SocketAddr;
use std::path::Path;
use std::process::{Child, Command, Stdio};

use tempfile::TempDir;

use crate::access::broker::{Broker, free_address, program};
use crate::access::wire::{Connect, Version};

/// `NAME CA [OPTION…]` writes `NAME.crt`, and `NAME.key` unless it exists. `CN` sets another name.
const FUNCTIONS: &str = r#"
key() { test -e $1.key || openssl ecparam -name prime256v1 -genkey -out $1.key; }
ca() { key $1; openssl req -new -x509 -key $1.key -subj /CN=${CN:-$1} -out $1.crt "${@:2}"; }
sign() {
    key $1
    openssl req -new -key $1.key -subj /CN=${CN:-$1} | openssl x509 -req -CA $2.crt -CAkey $2.key -out $1.crt "${@:3}"
}
v3() { sign "$@" -extfile <(echo subjectAltName=DNS:${CN:-$1}); }
intermediate() { sign "$@" -extfile <(echo basicConstraints=CA:TRUE); }
v1() {
    if [[ $(openssl req -help 2>&1) = *-x509v1* ]]; then
        key $1
        openssl req -x509 -x509v1 -config /dev/null -key $1.key -subj /CN=${CN:-$1} -CA $2.crt -CAkey $2.key -out $1.crt "${@:3}"
    else
        sign "$@"
    fi
    [[ $(openssl x509 -in $1.crt -text) = *'Version: 1 '* ]]
}
as_ca() {
    touch $1.index
    printf '[ca]\ndefault_ca=d\n[d]\ndatabase=%s.index\ndefault_md=sha256\ndefault_crl_days=9\n' $1 > $1.cnf
    if test -e $1.number; then echo crlnumber=$1.number >> $1.cnf; fi
    openssl ca -config $1.cnf -cert $1.crt -keyfile $1.key "${@:2}"
}
revoke() { as_ca $2 -revoke $1.crt "${@:3}"; }
list() { as_ca $1 -gencrl "${@:2}"; }
"#;

pub(crate) const VERSIONS: [&str; 2] = ["-tls1_2", "-tls1_3"];

/// Runs a script that may call the functions above.
#[track_caller]
pub(crate) fn run(folder: &Path, script: &str) {
    let output =
        Command::new("bash").args(["-euc", &format!("{FUNCTIONS}{script}")]).current_dir(folder).output().unwrap();
    assert!(output.status.success(), "{script}\n{}", String::from_utf8_lossy(&output.stderr));
}

/// A folder with the CA `ca`, the certificate `server` for `localhost`, and what the script makes.
#[track_caller]
pub(crate) fn files(script: &str) -> TempDir {
    let folder = tempfile::tempdir().unwrap();
    run(folder.path(), &format!("ca ca -set_serial 1; CN=localhost v3 server ca\n{script}"));
    folder
}

/// The key `certificates` of a listener.
pub(crate) fn certificates(names: &[&str]) -> String {
    let each: Vec<_> =
        names.iter().map(|name| format!("{{cert_file: FOLDER/{name}.crt, key_file: FOLDER/{name}.key}}")).collect();
    format!("certificates: [{}]", each.join(", "))
}

/// The output of `--check-config` for a listener with these TLS settings; an error if it fails.
pub(crate) fn check(folder: &Path, tls: &str) -> Result<String, String> {
    let config = format!("listeners: [{{url: 'mqtts://127.0.0.1:1', tls: {{{tls}}}}}]");
    std::fs::write(folder.join("check.yaml"), config.replace("FOLDER", folder.to_str().unwrap())).unwrap();
    let output =
        Command::new(program()).args(["--check-config", "--config"]).arg(folder.join("check.yaml")).output().unwrap();
    let said = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    if output.status.success() { Ok(said) } else { Err(said) }
}

/// A broker with one TLS listener.
pub(crate) struct Listener {
    pub(crate) broker: Broker,
    pub(crate) address: SocketAddr,
}

/// A running `s_client`.
pub(crate) struct Device(Child);

impl Listener {
    pub(crate) fn start(folder: TempDir, tls: &str) -> Listener {
        let address = free_address();
        let config = format!(
            "node: {{workers: 1}}\nauth: {{no_match: allow}}\nlisteners: [{{url: 'mqtts://{address}', tls: {{{tls}}}}}]"
        );
        Listener { broker: Broker::start(folder, &config), address }
    }

    /// Its clients have certificates of the CAs in `ca_file`, which name their users.
    pub(crate) fn with_client_ca(folder: TempDir, ca_file: &str, more: &str) -> Listener {
        Listener::start(
            folder,
            &format!("{}, client_ca_file: FOLDER/{ca_file}, user_from: cn, {more}", certificates(&["server"])),
        )
    }

    #[track_caller]
    pub(crate) fn run(&self, script: &str) {
        run(self.broker.folder.path(), script);
    }

    pub(crate) fn log(&self) -> String {
        std::fs::read_to_string(self.broker.path("log")).unwrap()
    }

    /// Connects with these options of `s_client`; `None` unless CONNACK accepts the client.
    pub(crate) fn connect(&self, options: &str) -> Option<Device> {
        self.connect_with(options, &Connect::clean(Version::V5, ""))
    }

    pub(crate) fn connect_with(&self, options: &str, connect: &Connect) -> Option<Device> {
        self.open(options).connect(connect)
    }

    /// Starts a client that sends nothing yet.
    pub(crate) fn open(&self, options: &str) -> Device {
        Device::open(self.broker.folder.path(), self.address, options)
    }

    /// Checks that a client is refused, and that the log gives this cause. The log has ten lines for one address.
    #[track_caller]
    pub(crate) fn refuses(&self, options: &str, cause: &str) {
        let before = self.log().len();
        assert!(self.connect(options).is_none(), "{options} is accepted");
        self.broker.until(cause, || self.log()[before..].contains(cause));
        assert!(!self.log()[before..].contains("plain MQTT"), "{options} speaks TLS");
    }
}

/// The options of `s_client` for a certificate.
pub(crate) fn of(name: &str) -> String {
    format!("-cert {name}.crt -key {name}.key")
}

/// Whether any broker accepts a client with these options of `s_client`, whose files are in `folder`.
pub(crate) fn admits(folder: &Path, address: SocketAddr, options: &str) -> bool {
    Device::open(folder, address, options).connect(&Connect::clean(Version::V5, "")).is_some()
}

impl Device {
    fn open(folder: &Path, address: SocketAddr, options: &str) -> Device {
        let mut command = Command::new("timeout");
        command.args("60 openssl s_client -quiet -no_ign_eof -nocommands -connect".split(' ')).arg(address.to_string());
        // Loading the system's CAs takes longer than all the rest.
        command.args(["-no-CAfile", "-no-CApath", "-no-CAstore"]);
        command.args(options.split_whitespace()).current_dir(folder);
        Device(command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap())
    }

    fn connect(mut self, connect: &Connect) -> Option<Device> {
        matches!(self.ask(&connect.bytes())?[..], [0x20, _, _, 0, ..]).then_some(self)
    }

    /// The next packet, which is short; `None` at the end of the connection.
    pub(crate) fn packet(&mut self) -> Option<Vec<u8>> {
        let output = self.0.stdout.as_mut().unwrap();
        let mut packet = vec![0; 2];
        output.read_exact(&mut packet).ok()?;
        assert!(packet[1] < 0x80, "{packet:?}");
        packet.resize(2 + usize::from(packet[1]), 0);
        output.read_exact(&mut packet[2..]).ok()?;
        Some(packet)
    }

    /// Sends a packet and returns the next one.
    pub(crate) fn ask(&mut self, packet: &[u8]) -> Option<Vec<u8>> {
        self.0.stdin.as_mut().unwrap().write_all(packet).ok()?;
        self.packet()
    }
}

impl Drop for Device {
    fn drop(&mut self) {
        // This closes its input, at which it ends.
        let _ = self.0.wait();
    }
}
