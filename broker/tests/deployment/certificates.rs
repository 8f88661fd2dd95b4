//! `mqtt-broker certificates`, and what `--check-config` and the start say about the certificate of a node.

use mqtt_test_support::broker::free_address;

use crate::deployment::shell::Shell;

const MAKE: &str = "mqtt-broker certificates --dir pki";
const CHECK: &str = "mqtt-broker --config a.yaml --check-config";

/// The certificate and the configuration of the node `a`, alone in its cluster.
fn with_node() -> Shell {
    let (shell, mqtt, peer) = (Shell::new(), free_address(), free_address());
    let config = format!(
        "node: {{name: a}}\nlisteners: [{{url: 'mqtt://{mqtt}'}}]\ncluster: {{listen: '{peer}', peers: ['{peer}'], \
         tls: {{ca_file: pki/ca.crt, cert_file: pki/a.crt, key_file: pki/a.key}}}}"
    );
    std::fs::write(shell.path("a.yaml"), config).unwrap();
    shell.run(&format!("{MAKE} a=127.0.0.1"));
    shell
}

#[test]
#[ignore = "e2e/test processes"]
fn files_are_added_and_never_overwritten() {
    let shell = with_node();
    shell.run(&format!("sha256sum pki/* > sums; {MAKE} a=127.0.0.1 b=b.example,::1; sha256sum -c sums"));
    assert_eq!(shell.run("stat -c %a pki/*.key"), "600\n600\n600\n");
    for check in ["sslserver -verify_hostname b", "sslclient -verify_hostname b.example", "sslserver -verify_ip ::1"] {
        shell.run(&format!("openssl verify -x509_strict -CAfile pki/ca.crt -purpose {check} pki/b.crt"));
    }
    shell.fails(&format!("{MAKE} c a=127.0.0.9"), "not valid for 127.0.0.9");
    shell.run("sha256sum -c sums; test ! -e pki/c.key");

    // A renewed certificate has the same key.
    shell.run(&format!("rm pki/a.crt; {MAKE} --days 2 a=127.0.0.1; grep key sums | sha256sum -c; {CHECK}"));
    shell.fails("openssl x509 -in pki/a.crt -checkend 200000", "will expire");
}

#[test]
#[ignore = "e2e/test processes"]
fn what_cannot_be_made_is_named() {
    let shell = with_node();
    for (nodes, words) in
        [("ca", "authority"), ("../x", "not a DNS name"), ("b=h:7883", "without ports"), ("b b", "twice")]
    {
        shell.fails(&format!("{MAKE} {nodes}"), words);
    }
    shell.fails(&format!("mv pki/ca.key .; {MAKE} b"), "needs the key of the authority");
    shell.fails(&format!("cp pki/a.key pki/ca.key; {MAKE} b"), "was not made by this command");
    shell.fails(&format!("rm pki/ca.*; {MAKE} b"), "a new authority would not accept it");
    shell.run("test ! -e pki/b.crt; test ! -e pki/ca.key");
}

#[test]
#[ignore = "e2e/test processes"]
fn the_check_names_the_real_cause() {
    let shell = with_node();
    assert_eq!(shell.run(CHECK), "the configuration is valid\n");
    shell.fails(&format!("cp -r pki good; cp pki/ca.key pki/a.key; {CHECK}"), "do not belong together");
    // The same name of the authority, and another key.
    shell.fails(&format!("rm -r pki; {MAKE} a=127.0.0.1; cp good/ca.crt pki; {CHECK}"), "its issuer");

    std::fs::write(shell.path("pki/a.crt"), include_str!("version-1.crt")).unwrap();
    let said = shell.attempt(CHECK).unwrap_err();
    assert!(said.contains("X.509 version 1") && !said.contains("belong together"), "{said}");
}

#[test]
#[ignore = "e2e/test processes"]
fn a_certificate_that_fails_the_check_is_a_warning_at_the_start() {
    let mut shell = with_node();
    shell.fails(&format!("rm pki/a.crt; {MAKE} a; {CHECK}"), "peers demand 127.0.0.1");
    let admin = free_address();
    shell.start(&format!("mqtt-broker --config a.yaml --admin {admin}"));
    // The node lists itself as a peer, so its own link shows that the warning is true.
    shell.until(&format!("curl -sSf --noproxy '*' http://{admin}/healthz; grep 'refused a peer' log"));
    shell.run("grep 'WARN.*peers demand 127.0.0.1' log");
}
