use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::rsa::KeySize;
use aws_lc_rs::signature::{self, EcdsaKeyPair, Ed25519KeyPair, KeyPair as _, RsaEncoding, RsaKeyPair};
use base64::engine::general_purpose::URL_SAFE;
use mqtt_test_support::token::{TokenKey, encode};
use rcgen::SigningKey as _;
use serde_json::json;

use super::*;

const MESSAGE: &str = "signed";

fn of_set(key: &Value) -> Option<Key> {
    KeySet::parse(json!({ "keys": [key] }).to_string().as_bytes()).ok()?.keys.pop()
}

fn with(key: &Value, name: &str, value: impl Into<Value>) -> Value {
    let mut key = key.clone();
    key[name] = value.into();
    key
}

/// The algorithms under which the key accepts the signature.
fn accepted(key: &Key, signature: &[u8]) -> Vec<Algorithm> {
    let families = [AlgorithmFamily::Hmac, AlgorithmFamily::Rsa, AlgorithmFamily::Ec, AlgorithmFamily::Ed];
    let all = families.iter().flat_map(AlgorithmFamily::algorithms).copied();
    all.filter(|algorithm| key.has_signed(*algorithm, MESSAGE, &encode(signature))).collect()
}

#[test]
fn an_rsa_key_verifies_each_of_its_algorithms_however_its_numbers_are_written() {
    let pair = RsaKeyPair::generate(KeySize::Rsa2048).unwrap();
    let (_, public) = RSAPublicKey::from_der(pair.public_key().as_ref()).unwrap();
    let clean = json!({ "kty": "RSA", "n": encode(&public.modulus[1..]), "e": "AQAB" });
    let key = of_set(&clean).unwrap();
    assert_eq!(key, of_set(&with(&clean, "n", URL_SAFE.encode(public.modulus))).unwrap(), "with a zero and padding");
    assert_eq!(key, of_set(&with(&clean, "x5c", "not a list")).unwrap());
    assert_eq!(key, Key::new(None, None, of_pem("RSA PUBLIC KEY", pair.public_key().as_ref()).unwrap()));
    let for_one = of_set(&with(&clean, "alg", "PS384")).unwrap();
    let paddings: [(Algorithm, &'static dyn RsaEncoding); 6] = [
        (Algorithm::RS256, &signature::RSA_PKCS1_SHA256),
        (Algorithm::RS384, &signature::RSA_PKCS1_SHA384),
        (Algorithm::RS512, &signature::RSA_PKCS1_SHA512),
        (Algorithm::PS256, &signature::RSA_PSS_SHA256),
        (Algorithm::PS384, &signature::RSA_PSS_SHA384),
        (Algorithm::PS512, &signature::RSA_PSS_SHA512),
    ];
    for (algorithm, padding) in paddings {
        let mut signature = vec![0; pair.public_modulus_len()];
        pair.sign(padding, &SystemRandom::new(), MESSAGE.as_bytes(), &mut signature).unwrap();
        assert_eq!(accepted(&key, &signature), [algorithm]);
        assert_eq!(accepted(&for_one, &signature).is_empty(), algorithm != Algorithm::PS384);
    }
}

/// OpenSSL has made the key and the signature.
#[test]
fn an_rsa_key_of_1024_bits_verifies_nothing() {
    let key = json!({ "kty": "RSA", "e": "AQAB", "n": "tHyDTj2a5ZWykUo_Pontji2N26oi5Cwxd41EoU19PAj8C6Rgih7_f49-oZDPNo_92McpLTw6mJERIwfTc5O3aLNF1XQ0bEyfu0nLq8zZeEkZp50fahJUh7SPuWdkaXeLwRPDtvzEEQvKpH9dPWozxtDAld6uik73ZoWRr2Fw9Zk" });
    let signature = "dD9795Z-elMgOhIrbcuwDlRED9NVQcEbCbpLBh7N1ivdbKxiP0slnlizdANrY-YcChK3ff3SxMA7170ytKr86ZEcSjmlhItoriA0mHxftHSuaU5YzUPb-M_HEzbkhCqdSR8Foy5e3pIuiLGQszJOD5c1MEU-qdw66pK77XiNKzo";
    assert!(!of_set(&key).unwrap().has_signed(Algorithm::RS256, MESSAGE, signature));
}

#[test]
fn a_point_verifies_only_the_algorithm_of_its_curve_and_is_no_secret() {
    let pair = EcdsaKeyPair::generate(&signature::ECDSA_P384_SHA384_FIXED_SIGNING).unwrap();
    let (x, y) = pair.public_key().as_ref()[1..].split_at(48);
    let written = json!({ "kty": "EC", "crv": "P-384", "x": encode(x), "y": encode(y) });
    let signature = pair.sign(&SystemRandom::new(), MESSAGE.as_bytes()).unwrap();
    assert_eq!(accepted(&of_set(&written).unwrap(), signature.as_ref()), [Algorithm::ES384]);
    assert_eq!(of_set(&with(&written, "crv", "P-256")), None);

    let pair = Ed25519KeyPair::generate().unwrap();
    let written = json!({ "kty": "OKP", "crv": "Ed25519", "x": URL_SAFE.encode(pair.public_key()) });
    let key = of_set(&written).unwrap();
    assert_eq!(accepted(&key, pair.sign(MESSAGE.as_bytes()).as_ref()), [Algorithm::EdDSA]);
    assert_eq!(of_set(&with(&written, "crv", "P-256")), None);
    let as_secret = aws_lc_rs::hmac::Key::new(aws_lc_rs::hmac::HMAC_SHA256, pair.public_key().as_ref());
    assert_eq!(accepted(&key, aws_lc_rs::hmac::sign(&as_secret, MESSAGE.as_bytes()).as_ref()), []);
}

#[test]
fn an_unusable_key_does_not_spoil_the_others() {
    let good = TokenKey::new("one").public();
    let parse = |keys: Value| KeySet::parse(json!({ "keys": keys }).to_string().as_bytes()).unwrap();
    for (name, value) in [
        ("kty", json!("AKP")),
        ("crv", json!("P-521")),
        ("crv", json!("secp256k1")),
        ("alg", json!("HS256")),
        ("alg", json!("ECDH-ES")),
        ("use", json!("other")),
        ("kid", json!(7)),
        ("x", json!("!")),
        ("y", json!(null)),
    ] {
        assert_eq!(parse(json!([with(&good, name, value), good])), parse(json!([good])), "{name}");
    }
    assert_ne!(parse(json!([TokenKey::new("one").public()])), parse(json!([good])));
}

#[test]
fn a_secret_below_32_bytes_causes_a_warning() {
    let warning = |text: &str, is_base64| {
        KeySet { keys: vec![Key::new(None, None, of_secret(text, is_base64).unwrap())], is_known: true }.warning()
    };
    assert!(warning(&"a".repeat(31), false).unwrap().contains("a secret of 31 bytes"));
    assert!(warning(&encode([7; 31]), true).unwrap().contains("a secret of 31 bytes"));
    assert_eq!([warning(&"a".repeat(32), false), KeySet::default().warning()], [None, None]);
}

#[test]
fn a_certificate_gives_its_own_key_whatever_has_signed_it_and_a_private_key_gives_none() {
    let [own, of_authority] =
        [&rcgen::PKCS_RSA_SHA256, &rcgen::PKCS_ED25519].map(|kind| rcgen::KeyPair::generate_for(kind).unwrap());
    let authority = rcgen::Issuer::new(rcgen::CertificateParams::default(), of_authority);
    let certificate = rcgen::CertificateParams::default().signed_by(&own, &authority).unwrap();
    let key = Key::new(None, None, of_pem("CERTIFICATE", certificate.der()).unwrap());
    assert_eq!(accepted(&key, &own.sign(MESSAGE.as_bytes()).unwrap()), [Algorithm::RS256]);
    assert!(of_pem("PRIVATE KEY", &own.serialize_der()).is_none());
}
