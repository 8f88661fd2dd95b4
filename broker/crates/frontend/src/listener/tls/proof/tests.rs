use std::sync::Arc;

use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair, date_time_ymd};

use super::*;
use crate::listener::settings::ClientCertificates;
use crate::listener::tls::clients::Authorities;

type Ca = CertifiedIssuer<'static, KeyPair>;

fn params(name: &str, until_year: i32, is_ca: bool) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name.push(DnType::CommonName, name);
    params.not_after = date_time_ymd(until_year, 1, 1);
    params.is_ca = if is_ca { IsCa::Ca(BasicConstraints::Unconstrained) } else { IsCa::NoCa };
    params
}

fn root(name: &str) -> Ca {
    CertifiedIssuer::self_signed(params(name, 2090, true), KeyPair::generate().unwrap()).unwrap()
}

fn device(until_year: i32, issuer: &Ca) -> CertificateDer<'static> {
    params("device", until_year, false).signed_by(&KeyPair::generate().unwrap(), issuer).unwrap().der().clone()
}

fn trusting(pems: &[String]) -> ClientVerifier {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, pems.concat()).unwrap();
    ClientVerifier::new(Arc::new(Authorities::read(file.path()).unwrap()), Arc::default(), ClientCertificates::Required)
}

/// So many seconds after the beginning of a year.
fn time(year: i32, seconds: u64) -> UnixTime {
    UnixTime::since_unix_epoch(Duration::from_secs(date_time_ymd(year, 1, 1).unix_timestamp().unsigned_abs() + seconds))
}

#[test]
fn a_proof_ends_with_the_first_certificate_that_its_chain_needs() {
    let root = root("root");
    let middle = CertifiedIssuer::signed_by(params("middle", 2050, true), KeyPair::generate().unwrap(), &root).unwrap();
    let (verifier, sent) = (trusting(&[root.pem()]), middle.der().clone());
    for (chain, year) in [
        (vec![device(2060, &root)], 2060),
        (vec![device(2040, &middle), sent.clone()], 2040),
        (vec![device(2060, &middle), sent.clone()], 2050),
        (vec![device(2060, &root), sent.clone()], 2060),
        (vec![device(2060, &middle), device(2020, &root), sent, device(2035, &root)], 2050),
    ] {
        let proof = CertificateProof::new(&verifier, &chain, time(2030, 0)).unwrap();
        let faults = [0, 1].map(|seconds| proof.fault(Some(&verifier), &chain, time(year, seconds)));
        assert_eq!(faults, [None, Some(CertificateFault::Expired)], "{year}");
        let resumed = CertificateProof::new(&verifier, &chain, time(year, 5)).unwrap();
        assert_eq!(resumed.fault(Some(&verifier), &chain, time(year, 5)), Some(CertificateFault::Expired));
    }
}

#[test]
fn a_proof_holds_while_the_key_of_its_ca_is_trusted() {
    let (own, successor, other) = (root("own"), root("own"), root("other"));
    let renewed = params("own", 2095, true).self_signed(own.key()).unwrap();
    let (chain, now) = ([device(2060, &own)], time(2030, 0));
    let proof = CertificateProof::new(&trusting(&[own.pem(), other.pem()]), &chain, now).unwrap();
    for (trusted, holds) in [
        (vec![own.pem()], true),
        (vec![successor.pem(), own.pem()], true),
        (vec![renewed.pem()], true),
        (vec![other.pem()], false),
        (vec![successor.pem()], false),
    ] {
        let fault = proof.fault(Some(&trusting(&trusted)), &chain, now);
        assert_eq!(fault, (!holds).then_some(CertificateFault::Untrusted));
    }
    assert_eq!(proof.fault(None, &chain, now), Some(CertificateFault::Untrusted));
}
