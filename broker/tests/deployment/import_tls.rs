//! The same TLS clients against a real Mosquitto, and against the broker that its configuration becomes.

use std::fs;
use std::net::SocketAddr;
use std::path::Path;

use mqtt_test_support::authority::Authority;
use mqtt_test_support::broker::{Broker, free_address};
use serde_json::json;
use tempfile::TempDir;

use crate::access::openssl::{VERSIONS, admits, files, of};
use crate::deployment::imported::{resources, run, secret};
use crate::deployment::old_broker::{Mosquitto, connected};

/// The server `far`, two CAs below the root `public`. `twin` has the name of its issuer and lasts longer, but has another key.
const CHAIN: &str =
    "ca public; intermediate upper public; intermediate lower upper; CN=lower intermediate twin upper -days 999
    CN=localhost v3 far lower; cat twin.crt public.crt lower.crt upper.crt > chain.crt\n";
const OWN: &str = "certfile server.crt;keyfile server.key;require_certificate true;use_identity_as_username true";

/// The lines of a listener, which semicolons separate, and the options of its clients, each with whether it is admitted.
type Case<'a> = (&'a str, &'a [(String, bool)]);

/// Checks the clients at Mosquitto, and then at the same ports of the import, when the original's files are gone.
fn compare(folder: TempDir, cases: &[Case<'_>]) {
    let (path, new) = (folder.path(), tempfile::tempdir().unwrap());
    let addresses = Vec::from_iter(cases.iter().map(|_| free_address()));
    let listener = |((lines, _), address): (&Case<'_>, &SocketAddr)| {
        let lines = lines.replace("file ", &format!("file {}/", path.display()));
        let lines = lines.replace("path ", &format!("path {}/", path.display())).replace(';', "\n");
        format!("listener {} 127.0.0.1\nallow_anonymous true\n{lines}\n", address.port())
    };
    let check = |broker: &str, clients_folder: &Path| {
        for ((lines, clients), address) in cases.iter().zip(&addresses) {
            for ((options, expected), version) in clients.iter().flat_map(|one| VERSIONS.map(|version| (one, version)))
            {
                let is_admitted = admits(clients_folder, *address, &format!("{version} {options}"));
                assert_eq!(is_admitted, *expected, "{broker}: {version} {options} at {lines}");
            }
        }
    };
    let old = Mosquitto::start(path, &String::from_iter(cases.iter().zip(&addresses).map(listener)));
    // It answers once all its listeners are open.
    connected(old.address, "");
    check("Mosquitto", path);
    let (is_done, _, notes) =
        run(path, &format!("mosquitto-conf {}.conf --out {}", old.address.port(), new.path().display()));
    assert!(is_done, "{notes}");
    drop(old);
    let moved = tempfile::tempdir().unwrap();
    fs::rename(path, moved.path().join("clients")).unwrap();
    let config = fs::read_to_string(new.path().join("broker.yaml")).unwrap();
    let _broker = Broker::start(new, &config);
    check("the import", &moved.path().join("clients"));
}

fn clients(admitted: &str, refused: &str) -> Vec<(String, bool)> {
    let each = |names: &str, is_admitted| Vec::from_iter(names.split_whitespace().map(|name| (of(name), is_admitted)));
    [each(admitted, true), each(refused, false)].concat()
}

#[test]
#[ignore = "e2e/test processes"]
fn a_client_that_trusts_only_the_root_gets_the_chain_of_a_cafile_or_a_capath() {
    let folder = files(&format!("{CHAIN} mkdir hashed; cp lower.crt upper.crt hashed; openssl rehash hashed"));
    let trusting = |root: &str, is_admitted| (format!("-verify_return_error -CAfile {root}.crt"), is_admitted);
    let verifying = [trusting("public", true), trusting("ca", false)];
    compare(
        folder,
        &[
            ("certfile far.crt;keyfile far.key;cafile chain.crt", &verifying),
            ("certfile far.crt;keyfile far.key;capath hashed", &verifying),
            ("certfile far.crt;keyfile far.key;cafile ca.crt", &[trusting("public", false), trusting("upper", false)]),
        ],
    );
}

#[test]
#[ignore = "e2e/test processes"]
fn the_authorities_of_a_capath_admit_and_revoke_as_before() {
    let folder = files(&format!(
        "{CHAIN} ca devices; ca unlinked; v3 ann ca; v3 bob devices; v3 eve unlinked; v3 lost devices; v3 stranger lower
         revoke lost devices; mkdir hashed; list devices -out hashed/devices.crl; list ca -out ca.crl
         cp devices.crt hashed; openssl rehash hashed; cp unlinked.crt hashed; cat ca.crt lower.crt upper.crt > rootless.crt"
    ));
    compare(
        folder,
        &[
            (&format!("{OWN};cafile ca.crt;capath hashed"), &clients("ann bob lost", "eve")),
            (&format!("{OWN};capath hashed"), &clients("bob", "ann eve")),
            (&format!("{OWN};cafile ca.crt;capath hashed;crlfile ca.crl"), &clients("ann bob", "lost")),
            (&format!("{OWN};cafile rootless.crt"), &clients("ann", "stranger")),
        ],
    );
}

#[test]
#[ignore = "e2e/test processes"]
fn self_signed_devices_are_trusted_as_far_as_before() {
    let folder = files(
        r"own() { key $1; openssl req -new -key $1.key -subj /CN=$1 | openssl x509 -req -signkey $1.key -out $1.crt -extfile <(printf $2) ${@:3}; }
          ca pump; ca lost; ca stranger; CN=pump ca impostor; intermediate issued ca
          own plain basicConstraints=CA:FALSE; own bare subjectAltName=DNS:bare; own expired basicConstraints=CA:TRUE -days 0
          own signing 'basicConstraints=CA:TRUE\nkeyUsage=digitalSignature'; own root 'basicConstraints=CA:TRUE\nkeyUsage=keyCertSign'
          own serving 'basicConstraints=CA:TRUE\nextendedKeyUsage=serverAuth'
          for name in pump plain bare signing; do v3 below-$name $name; done
          cat ca.crt pump.crt lost.crt plain.crt bare.crt expired.crt signing.crt root.crt serving.crt > devices.crt
          revoke lost lost; (list lost; list pump) > devices.crl
          until test $(date +%s) -gt $(($(stat -c %Y expired.crt) + 1)); do sleep 0.1; done",
    );
    // Their names are more than a handshake can hold.
    let of_fleet = |number: usize| {
        let name = format!("{number:064}");
        Authority::new(folder.path(), &name);
        fs::read_to_string(folder.path().join(name + ".crt")).unwrap()
    };
    let fleet =
        String::from_iter((0..1000).map(of_fleet)) + &fs::read_to_string(folder.path().join("pump.crt")).unwrap();
    fs::write(folder.path().join("fleet.crt"), fleet).unwrap();
    let refused = "stranger impostor expired root serving below-plain below-bare below-signing";
    compare(
        folder,
        &[
            (&format!("{OWN};cafile devices.crt"), &clients("pump plain bare signing issued below-pump", refused)),
            (&format!("{OWN};cafile devices.crt;crlfile devices.crl"), &clients("pump", "lost")),
            (&format!("{OWN};cafile plain.crt"), &clients("plain", "below-plain pump")),
            (&format!("{OWN};cafile fleet.crt"), &clients("pump", "stranger")),
        ],
    );
}

#[test]
#[ignore = "e2e/test processes"]
fn the_secrets_of_listeners_bridges_and_sources_have_the_chain() {
    let folder = files(&format!(
        "{CHAIN} mkdir hashed copied; cp public.crt hashed; cp public.crt copied; openssl rehash hashed"
    ));
    let text = |name: &str| fs::read_to_string(folder.path().join(name)).unwrap();
    let import = |command: &str, conf: &str| {
        fs::write(folder.path().join("old.conf"), conf.replace(';', "\n")).unwrap();
        run(folder.path(), &format!("{command} old.conf"))
    };
    let tls = "{ certfile = far.crt, keyfile = far.key, cacertfile = chain.crt }";
    let bridge = "connection up;address a;topic b;bridge_certfile far.crt;bridge_keyfile far.key";
    for (command, conf, name, key) in [
        (
            "mosquitto-conf",
            "listener 1;certfile far.crt;keyfile far.key;cafile chain.crt",
            "mqtt-mqtts-1-tls",
            "tls.crt",
        ),
        ("mosquitto-conf", &format!("{bridge};bridge_cafile chain.crt"), "up-bridge-remote-tls", "tls.crt"),
        ("emqx-conf", &format!("listeners.ssl.default.ssl_options {tls}"), "mqtt-mqtts-8883-tls", "tls.crt"),
        (
            "emqx-conf",
            &format!("authentication = [{{ backend = http, url = \"https://a/\", ssl {tls} }}]"),
            "mqtt-logins-1",
            "client.crt",
        ),
    ] {
        let (is_done, yaml, notes) = import(command, conf);
        assert!(is_done, "{notes}");
        assert_eq!(
            secret(&resources(&yaml), &json!(name), key),
            ["far.crt", "lower.crt", "upper.crt"].map(text).concat(),
            "{conf}"
        );
    }
    let yaml = import("mosquitto-conf", &format!("{bridge};bridge_capath hashed")).1;
    assert_eq!(secret(&resources(&yaml), &json!("up-bridge-remote"), "ca.crt").trim(), text("public.crt").trim());

    let (is_done, _, notes) = import("mosquitto-conf", &format!("listener 1;{OWN};cafile ca.crt;capath copied"));
    assert!(!is_done && notes.contains("`capath` is left out: copied has no certificate"), "{notes}");
    let (is_done, _, notes) =
        import("emqx-conf", &format!("listeners.ssl.default.ssl_options {}", tls.replace("chain", "gone")));
    assert!(!is_done && notes.contains("gone.crt is not found"), "{notes}");
}
