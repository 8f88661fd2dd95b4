//! Certificates and keys in the forms in which users have them: they load, or the error names the cause.

use std::process::Command;

use crate::access::broker::{Broker, free_address, program};
use crate::access::mosquitto::{end, mosquitto};
use crate::access::openssl::{Listener, certificates, check, files};

fn pair(cert_file: &str, key_file: &str, more: &str) -> String {
    format!("{{cert_file: FOLDER/{cert_file}, key_file: FOLDER/{key_file}, {more}}}")
}

#[test]
#[ignore = "e2e/test processes"]
fn the_recipe_of_mosquitto_works_for_server_and_device() {
    let folder = files(
        "rm ca.*; openssl genrsa -out ca.key 2048; openssl genrsa -out rsa.key 2048; ca ca
         cp rsa.key server.key; CN=127.0.0.1 v1 server ca; cp rsa.key ann.key; v1 ann ca",
    );
    let listener = Listener::with_client_ca(folder, "ca.crt", "");
    for version in ["tlsv1.2", "tlsv1.3"] {
        let files = "--cafile FOLDER/ca.crt --cert FOLDER/ann.crt --key FOLDER/ann.key";
        let words = format!("--tls-version {version} {files} -q 1 -t a -m b");
        let (ok, said) = end(mosquitto("pub", &listener.broker, listener.address, &words));
        assert!(ok, "{version}: {said}");
    }
    let mut ctl = Command::new(program());
    ctl.args(["ctl", "pub", "a", "b", "--url", &format!("mqtts://{}", listener.address), "--ca-file"]);
    let said = String::from_utf8(ctl.arg(listener.broker.path("ca.crt")).output().unwrap().stderr).unwrap();
    assert!(said.contains("X.509 version 1") && said.contains("-extfile"), "{said}");

    // The listener stands for a login server with such a certificate.
    let (address, ca_file) = (free_address(), listener.broker.path("ca.crt"));
    let http = format!("{{url: 'https://{}/login', ca_file: {}}}", listener.address, ca_file.display());
    let config = format!("listeners: [{{url: 'mqtt://{address}', allow_anonymous: false}}]\nauth: {{http: {http}}}");
    let asking = Broker::start(tempfile::tempdir().unwrap(), &config);
    assert!(!end(mosquitto("pub", &asking, address, "-u ann -P secret -t a -m b")).0);
    asking.until("the cause is logged", || {
        std::fs::read_to_string(asking.path("log")).unwrap().contains("X.509 version 1")
    });
}

#[test]
#[ignore = "e2e/test processes"]
fn files_load_however_they_were_saved() {
    let mut folder = files(
        r"v3 ann ca; openssl x509 -in server.crt -outform DER -out der.crt
          openssl pkey -in server.key -outform DER -out sec1.der; openssl pkcs8 -topk8 -nocrypt -in server.key -outform DER -out pkcs8.der
          (printf '\xef\xbb\xbf'; cat server.crt; printf '\xef\xbb\xbf'; openssl pkey -in server.key) | sed 's/$/\r/' > windows.pem
          cat server.crt server.key | iconv -t UTF-16 > powershell.pem
          (openssl x509 -in server.crt -text; openssl pkey -in server.key -text) > text.pem
          cat server.crt server.key | sed 's/^/  /' > indented.pem
          openssl x509 -in server.crt -trustout -setalias a -out trusted.crt
          openssl x509 -in ca.crt -addtrust clientAuth -out trusted-ca.crt",
    );
    let mut pairs = vec![pair("der.crt", "sec1.der", ""), pair("trusted.crt", "pkcs8.der", "")];
    pairs.extend(["windows.pem", "powershell.pem", "text.pem", "indented.pem"].map(|both| pair(both, both, "")));
    let tls = format!("certificates: [{}], client_ca_file: FOLDER/trusted-ca.crt", pairs.join(", "));
    check(folder.path(), &tls).unwrap();
    for pair in pairs {
        let listener =
            Listener::start(folder, &format!("certificates: [{pair}], client_ca_file: FOLDER/trusted-ca.crt"));
        assert!(listener.connect("-CAfile ca.crt -verify_return_error -cert ann.crt -key ann.key").is_some(), "{pair}");
        folder = listener.broker.kill();
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn a_file_that_cannot_be_used_is_named_with_its_cause() {
    let folder = files(
        "openssl pkcs12 -export -in server.crt -inkey server.key -passout pass: -out all.pfx
         openssl crl2pkcs7 -nocrl -certfile server.crt -outform DER -out chain.p7b
         openssl req -new -key server.key -subj /CN=a -out request.csr
         openssl genrsa -out small.key 1024; v3 small ca; v1 old ca
         head -n 3 server.crt > cut.crt; truncate -s 17M large.crt; : > empty.crt
         openssl x509 -in ca.crt -addreject clientAuth -out rejected.crt
         openssl x509 -in ca.crt -addtrust serverAuth -out for-servers.crt",
    );
    for (cert_file, key_file, cause) in [
        ("all.pfx", "server.key", "all.pfx: it is a PKCS#12 file; convert it with `openssl pkcs12"),
        ("server.crt", "all.pfx", "all.pfx: it is a PKCS#12 file"),
        ("chain.p7b", "server.key", "chain.p7b: it is a PKCS#7 file"),
        ("request.csr", "server.key", "request.csr: it has a block CERTIFICATE REQUEST"),
        ("small.crt", "small.key", "small.crt is for RSA of 1024 bits"),
        ("old.crt", "server.key", "do not belong together"),
        ("cut.crt", "server.key", "cut.crt: its PEM format is damaged"),
        ("large.crt", "server.key", "more than the limit of 16777216 bytes"),
        ("empty.crt", "server.key", "empty.crt: it has none in PEM or DER format"),
    ] {
        let error = check(folder.path(), &format!("certificates: [{}]", pair(cert_file, key_file, ""))).unwrap_err();
        assert!(error.contains(cause), "{cert_file}, {key_file}: {error}");
    }
    for ca_file in ["rejected.crt", "for-servers.crt"] {
        let tls = format!("{}, client_ca_file: FOLDER/{ca_file}", certificates(&["server"]));
        let error = check(folder.path(), &tls).unwrap_err();
        assert!(error.contains("its trust settings exclude this use"), "{error}");
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn an_encrypted_key_is_decrypted_or_called_so() {
    let folder = files(
        r#"printf 'se cret\r\n' > password; echo other > wrong; iconv -t UTF-16 password > powershell
           encrypt() { openssl "${@:2}" -in server.key -passout 'pass:se cret' -out $1; }
           encrypt aes256.key pkey -aes256; encrypt des.key pkey -des3; encrypt traditional.key pkey -aes256 -traditional
           encrypt sha1.key pkcs8 -topk8 -v2 aes128 -v2prf hmacWithSHA1 -outform DER
           encrypt sha512.key pkcs8 -topk8 -v2 aes192 -v2prf hmacWithSHA512
           encrypt slow.key pkcs8 -topk8 -iter 2000001"#,
    );
    let password = "key_password_file: FOLDER/password";
    for (key_file, more, cause) in [
        (
            "aes256.key",
            "",
            "is encrypted: give key_password_file beside key_file, or decrypt it with `openssl pkey -in",
        ),
        ("aes256.key", "key_password_file: FOLDER/wrong", "is encrypted with another password"),
        ("aes256.key", "key_password_file: /dev/zero", "the limit of 4096 bytes"),
        ("des.key", password, "is encrypted in a way that is not supported"),
        ("traditional.key", "", "is encrypted in a way that is not supported"),
        ("slow.key", password, "2000001 iterations, more than the limit"),
    ] {
        let error =
            check(folder.path(), &format!("certificates: [{}]", pair("server.crt", key_file, more))).unwrap_err();
        assert!(error.contains(cause) && !error.contains("se cret"), "{key_file}: {error}");
    }
    let of_powershell = pair("server.crt", "aes256.key", "key_password_file: FOLDER/powershell");
    check(folder.path(), &format!("certificates: [{of_powershell}]")).unwrap();
    let pairs = ["aes256.key", "sha1.key", "sha512.key", "server.key"].map(|key| pair("server.crt", key, password));
    let listener = Listener::start(folder, &format!("certificates: [{}]", pairs.join(", ")));
    assert!(listener.connect("-CAfile ca.crt -verify_return_error").is_some());
}
