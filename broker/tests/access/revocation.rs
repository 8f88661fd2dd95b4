//! Revocation lists: in the file of the CAs and in their own, at the start and while clients are connected.

use crate::access::openssl::{Listener, VERSIONS, certificates, check, files, of};
use crate::access::wire::{Connect, Version, subscribe};

const REVOKED: &str = "on a revocation list";

#[test]
#[ignore = "e2e/test processes"]
fn lists_are_obeyed_in_every_form() {
    let folder = files(
        "v3 ann ca; v3 first ca -set_serial 1; v1 old ca -set_serial 0x80; v3 released ca; ca other; v3 unlisted other -set_serial 1
         revoke first ca; list ca > version-1.crl; openssl crl -in version-1.crl -text | grep 'Version 1'
         rm ca.index; echo 01 > ca.number; revoke old ca -crl_reason keyCompromise; revoke released ca -crl_reason removeFromCRL
         list ca | openssl crl -outform DER -out version-2.der
         ca late; v3 bob late; v3 eve late; revoke eve late
         list late -md sha1 -crl_lastupdate 20200101000000Z -crl_nextupdate 20200201000000Z | openssl crl -outform DER -out expired.der
         cat ca.crt version-1.crl other.crt late.crt expired.der > all.pem",
    );
    let listener = Listener::with_client_ca(folder, "all.pem", "crl_file: FOLDER/version-2.der");
    for version in VERSIONS {
        // The root has the serial number of `first`.
        for name in ["ann", "released", "unlisted", "bob"] {
            assert!(listener.connect(&format!("{version} {} -cert_chain ca.crt", of(name))).is_some(), "{name}");
        }
        for name in ["first", "old", "eve"] {
            listener.refuses(&format!("{version} {}", of(name)), REVOKED);
        }
    }
    let log = listener.log();
    assert!(log.contains("expired on Feb  1 00:00:00 2020") && log.contains("cannot be verified"), "{log}");
}

#[test]
#[ignore = "e2e/test processes"]
fn a_revoked_ca_takes_its_devices_along() {
    let folder = files(
        "intermediate sent ca; v1 ann sent; intermediate known ca; intermediate below known; v3 bob below
         intermediate good ca; v3 cat good; v3 eve good; revoke sent ca; revoke known ca; revoke eve good
         cat below.crt known.crt ca.crt > all.pem; (list ca; list good) > lists.pem",
    );
    let listener = Listener::with_client_ca(folder, "all.pem", "crl_file: FOLDER/lists.pem");
    listener.refuses(&format!("{} -cert_chain sent.crt", of("ann")), REVOKED);
    listener.refuses(&of("bob"), REVOKED);
    listener.refuses(&format!("{} -cert_chain good.crt", of("eve")), REVOKED);
    assert!(listener.connect(&format!("{} -cert_chain good.crt", of("cat"))).is_some());
    assert!(listener.log().contains("has no such CA"));
}

#[test]
#[ignore = "e2e/test processes"]
fn a_list_belongs_to_the_ca_that_has_signed_it_however_it_spells_the_name() {
    // `respell NEW CA NAME MASK` makes a certificate for the CA's key, with a name in another type of string.
    let folder = files(
        "respell() {
             printf '[req]\\ndistinguished_name=n\\nstring_mask=%s\\n[n]\\n' $4 > mask.cnf
             cp $2.key $1.key; CN=$3 ca $1 -config mask.cnf
         }
         intermediate sent ca; ca wide; ca renamed
         respell ca2 ca ca nombstr; respell sent2 sent SENT nombstr; respell wide2 wide wide MASK:0x800; respell renamed2 renamed new utf8only
         for ca in ca sent wide renamed; do v3 ann-$ca $ca; v3 eve-$ca $ca; revoke eve-$ca ${ca}2; list ${ca}2 >> lists.pem; done
         cat ca.crt wide.crt renamed.crt > all.pem",
    );
    let listener = Listener::with_client_ca(folder, "all.pem", "crl_file: FOLDER/lists.pem");
    for ca in ["ca", "sent", "wide", "renamed"] {
        let options = |name| format!("{} -cert_chain {ca}.crt", of(&format!("{name}-{ca}")));
        assert!(listener.connect(&options("ann")).is_some(), "{ca}");
        listener.refuses(&options("eve"), REVOKED);
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn a_revocation_spares_a_successor_of_the_same_name() {
    let folder = files(
        "CN=root ca root1; CN=root ca root2
         for n in 1 2; do CN=sent intermediate sent$n ca; CN=known intermediate known$n ca; done
         for ca in root1 root2 sent1 sent2 known1 known2; do v3 of-$ca $ca -set_serial 2; done
         revoke of-root1 root1; revoke of-sent1 sent1; revoke known1 ca; (list root1; list sent1; list ca) > lists.pem
         cat ca.crt root[12].crt known[12].crt > all.pem",
    );
    let listener = Listener::with_client_ca(folder, "all.pem", "crl_file: FOLDER/lists.pem");
    for name in ["root", "sent", "known"] {
        let options = |number| format!("{} -cert_chain {name}{number}.crt", of(&format!("of-{name}{number}")));
        listener.refuses(&options(1), REVOKED);
        assert!(listener.connect(&options(2)).is_some(), "{name}");
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn a_tls_session_ends_with_its_certificate_and_gives_way_to_a_renewed_one() {
    let listener = Listener::with_client_ca(files("v3 renewed ca"), "ca.crt", "");
    listener.run(
        "key brief; openssl req -new -key brief.key -subj /CN=brief -out brief.csr; echo 02 > serial
         as_ca ca -gencrl; printf 'serial=serial\\nnew_certs_dir=.\\npolicy=p\\n[p]\\ncommonName=supplied\\n' >> ca.cnf
         openssl ca -batch -config ca.cnf -cert ca.crt -keyfile ca.key -in brief.csr -out brief.crt \\
             -enddate $(date -u -d '10 seconds' +%y%m%d%H%M%SZ)",
    );
    // Without a certificate, only a resumed session is accepted.
    let resumed = |version: &str| format!("{version} -sess_in session{version}");
    for version in VERSIONS {
        let save = format!("-sess_out session{version}");
        assert!(listener.connect(&format!("{version} {} {save}", of("brief"))).is_some());
        assert!(listener.connect(&format!("{} {save}", resumed(version))).is_some(), "{version}");
    }
    listener.run("while openssl x509 -in brief.crt -checkend 0; do sleep 0.2; done");
    listener.broker.until("a full handshake fails", || listener.connect(&of("brief")).is_none());
    for version in VERSIONS {
        assert!(listener.connect(&resumed(version)).is_none(), "{version}");
        assert!(listener.connect(&format!("{} {}", resumed(version), of("renewed"))).is_some(), "{version}");
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn a_new_list_ends_connections_and_tls_sessions() {
    let folder = files("v3 ann ca; v1 eve ca; list ca > list.pem");
    let listener = Listener::with_client_ca(folder, "ca.crt", "crl_file: FOLDER/list.pem");
    // Without a certificate, only a resumed session is accepted.
    let resumed = |version: &str| format!("{version} -sess_in session{version}");
    for version in VERSIONS {
        let save = format!("-sess_out session{version}");
        assert!(listener.connect(&format!("{version} {} {save}", of("eve"))).is_some());
        assert!(listener.connect(&format!("{} {save}", resumed(version))).is_some(), "{version}");
    }
    let mut ann = listener.connect(&of("ann")).unwrap();
    assert_eq!(ann.ask(&subscribe(Version::V5, 1, &[], &[("wills", 0)])).unwrap()[0], 0x90);
    let mut eve = listener.connect_with(&of("eve"), &Connect::clean(Version::V5, "eve").will("wills", "gone")).unwrap();
    let mut late = listener.open(&of("eve"));

    listener.run("revoke eve ca; list ca > new.pem; mv new.pem list.pem");
    let disconnect = eve.packet().unwrap();
    assert!(matches!(disconnect[..], [0xe0, _, 0x87, ..]), "{disconnect:?}");
    assert!(String::from_utf8_lossy(&disconnect).contains("certificate is revoked"));
    // Its handshake was before the list, or it is refused there.
    let connack = late.ask(&Connect::clean(Version::V5, "late").bytes());
    assert!(matches!(connack.as_deref(), None | Some([0x20, _, _, 0x87, ..])), "{connack:?}");
    for version in VERSIONS {
        listener.refuses(&resumed(version), "the client sent no certificate");
    }
    listener.refuses(&of("eve"), REVOKED);
    assert_eq!(ann.ask(b"\xc0\x00").unwrap(), b"\xd0\x00", "it stays, and gets no will");

    // An emptied file revokes as before, and keeps no CA from being added.
    listener.run("ca other; v3 bob other; cat other.crt >> ca.crt; : > list.pem");
    listener.broker.hang_up();
    listener.broker.until("the error is logged", || listener.log().contains("no revocation list in"));
    listener.refuses(&of("eve"), REVOKED);
    assert!(listener.connect(&of("bob")).is_some());
}

#[test]
#[ignore = "e2e/test processes"]
fn a_list_that_cannot_be_used_is_refused() {
    let folder = files("CN=ca ca twin; list twin > twin.pem; list ca | sed 3d > cut.pem");
    for (more, cause) in [
        ("client_ca_file: FOLDER/ca.crt, crl_file: FOLDER/twin.pem", "is not signed by the CA of that name"),
        ("client_ca_file: FOLDER/ca.crt, crl_file: FOLDER/cut.pem", "cut.pem: a revocation list is damaged"),
        ("client_ca_file: FOLDER/ca.crt, crl_file: FOLDER/ca.crt", "it has a block CERTIFICATE instead"),
        ("crl_file: FOLDER/twin.pem", "needs client_ca_file"),
    ] {
        let error = check(folder.path(), &format!("{}, {more}", certificates(&["server"]))).unwrap_err();
        assert!(error.contains(cause), "{more}: {error}");
    }
}
