//! The credentials the operator makes for the brokers: an authority of their own, a key and a certificate for each of them, the token
//! of their admin API, and the password of the first user. Made once, kept in Secrets, renewed before they expire.
//!
//! Brokers read a new certificate when they next connect to each other; none restarts for it. So that all trust it by then, a new
//! authority is shown to them beside the old one for a day before it signs anything.
//!
//! All pods of a StatefulSet mount the same Secrets. So a broker's container mounts only the file with its own key, and Kubernetes
//! never updates a single file. Therefore the keys of all ordinals are made at once, and a renewed certificate is for the same key.
//!
//! What has to be made is a pure decision ([`Kept::needs_certificates`]); making it ([`Credentials::complete`]) is the only
//! place with randomness in the operator. Deliberately absent: certificates that clients see.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::Ipv4Addr,
    sync::Arc,
};

use aws_lc_rs::rand::{SecureRandom, SystemRandom};
use jiff::{Timestamp, ToSpan, tz::TimeZone};
use k8s_openapi::api::core::v1::Secret;
use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair, KeyUsagePurpose,
    SanType, date_time_ymd,
};
use serde_json::json;
use x509_parser::{
    extensions::{GeneralName, ParsedExtension},
    pem::Pem,
};

use crate::{broker::names::Names, kubernetes::content_hash, resources::REPLICAS_MAX};

/// Ends the name of a file with the key of a pod.
pub(crate) const KEY_SUFFIX: &str = ".key";
/// Ends the name of a file with the certificate of a pod.
pub(crate) const CERTIFICATE_SUFFIX: &str = ".crt";

/// Validity of the CA.
const CA_DAYS: i64 = 3650;
/// Validity of the certificate of a broker.
const PEER_DAYS: i64 = 397;
/// How long before its end something is made anew: late enough to be rare, early enough for whatever delays it.
const RENEW_DAYS_BEFORE_END: i64 = 60;
/// How long after the beginning of its validity an authority signs: it begins a day early, on a whole day, so that all brokers
/// have known it for a day at least.
const TRUSTED_AFTER_DAYS: i64 = 3;
/// Random bytes in a token, which has twice as many characters.
const TOKEN_BYTES: usize = 32;

/// A certificate with its private key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Identity {
    /// The certificate (PEM).
    pub certificate: String,
    /// The private key (PEM).
    pub key: String,
    /// When the certificate expires.
    pub not_after: Timestamp,
}

/// PEM texts by the name of their pod, for every pod that a resource may ever have.
pub(crate) type ByPod = BTreeMap<String, String>;

/// The certificates of the brokers. They are signed together, so one of them tells when all expire and who has signed them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PeerCertificates {
    /// The certificates.
    pub by_pod: ByPod,
    /// When they expire.
    pub not_after: Timestamp,
}

impl PeerCertificates {
    fn of(by_pod: ByPod) -> Option<PeerCertificates> {
        let not_after = not_after(by_pod.values().next()?)?;
        Some(PeerCertificates { by_pod, not_after })
    }

    fn first(&self) -> &str {
        self.by_pod.values().next().map_or("", String::as_str)
    }

    /// Whether they have the DNS names of their pods in these cluster domains, and no others.
    fn have_names(&self, names: &Names, domains: &BTreeSet<String>) -> bool {
        Some(certified_names(self.first())) == self.by_pod.keys().next().map(|pod| dns_names(pod, names, domains))
    }

    fn are_for(&self, keys: &ByPod) -> bool {
        let key = keys.values().next().and_then(|key| KeyPair::from_pem(key).ok());
        let certified = parsed(self.first(), |certificate| certificate.public_key().subject_public_key.data.to_vec());
        key.zip(certified).is_some_and(|(key, certified)| key.public_key_raw() == certified)
    }
}

/// All credentials.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Credentials {
    /// The CA of the brokers.
    pub ca: Identity,
    /// Authorities before it that are still trusted, PEM.
    pub previous_cas: String,
    /// The private keys for connections between brokers.
    pub peer_keys: ByPod,
    /// Their certificates.
    pub peers: PeerCertificates,
    /// The Secret with the token of the admin API.
    pub admin_token: String,
    /// The password of the user that a resource without users gets.
    pub user_password: String,
}

/// The existing credentials, as far as they can be used.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Kept {
    /// The CA.
    pub ca: Option<Identity>,
    /// All authorities that the brokers trust, PEM.
    pub trusted_cas: String,
    /// The keys of the brokers.
    pub peer_keys: Option<ByPod>,
    /// Their certificates.
    pub peers: Option<PeerCertificates>,
    /// The token.
    pub admin_token: Option<String>,
    /// The password.
    pub user_password: Option<String>,
}

/// Why credentials could not be created.
#[derive(Debug, thiserror::Error)]
pub(crate) enum PkiError {
    /// The certificate could not be signed.
    #[error("cannot create the certificates of the brokers: {0}")]
    Certificate(#[from] rcgen::Error),
    /// What was made can't be read.
    #[error("the certificate of the peers that was just made can't be read")]
    Unreadable,
    /// The system has provided no random numbers.
    #[error("the system provides no random numbers")]
    Randomness,
}

impl Kept {
    /// Whether the authority is good for a while.
    fn has_good_ca(&self, now: Timestamp) -> bool {
        self.ca.as_ref().is_some_and(|ca| !ends_soon(ca.not_after, now))
    }

    /// Whether the brokers are to get new certificates.
    fn needs_certificates(&self, names: &Names, domains: &BTreeSet<String>, now: Timestamp) -> bool {
        // By an authority that nobody trusts yet, none is made while the old certificates are good.
        let ca_is_trusted = self.has_good_ca(now) && self.ca.as_ref().is_some_and(|ca| is_trusted(ca, now));
        self.peers.as_ref().zip(self.peer_keys.as_ref()).is_none_or(|(peers, keys)| {
            let is_of_ca = self.ca.as_ref().is_some_and(|ca| signer(peers.first()) == key_id(&ca.certificate));
            peers.not_after <= now
                || !peers.are_for(keys)
                || !peers.have_names(names, domains)
                || !is_certified(peers.first(), &self.trusted_cas)
                || (ends_soon(peers.not_after, now) || !is_of_ca) && ca_is_trusted
        })
    }

    /// Reads the Secrets; damaged ones count as missing.
    pub(crate) fn read(
        names: &Names,
        ca: Option<&Arc<Secret>>,
        peer_keys: Option<&Arc<Secret>>,
        peers: Option<&Arc<Secret>>,
        token: Option<&Arc<Secret>>,
        user: Option<&Arc<Secret>>,
    ) -> Self {
        Self {
            ca: ca.and_then(|secret| identity(secret, "ca.crt", "ca.key")),
            trusted_cas: peers.and_then(|secret| text(secret, "ca.crt")).unwrap_or_default(),
            peer_keys: peer_keys.and_then(|secret| by_pod(secret, names, KEY_SUFFIX)),
            peers: peers.and_then(|secret| PeerCertificates::of(by_pod(secret, names, CERTIFICATE_SUFFIX)?)),
            admin_token: token.and_then(admin_token),
            user_password: user.and_then(|secret| text(secret, "password")).filter(|password| !password.is_empty()),
        }
    }
}

impl Credentials {
    /// Keeps the valid credentials and creates the others. The brokers get a name in each of the cluster `domains`.
    pub(crate) fn complete(
        kept: Kept,
        names: &Names,
        domains: &BTreeSet<String>,
        now: Timestamp,
    ) -> Result<Self, PkiError> {
        let (has_good_ca, needs_certificates) = (kept.has_good_ca(now), kept.needs_certificates(names, domains, now));
        let ca = match kept.ca {
            Some(ca) if has_good_ca => ca,
            _ => new_ca(names, now)?,
        };
        let peer_keys = kept.peer_keys.map_or_else(|| new_peer_keys(names), Ok)?;
        let peers = match kept.peers {
            Some(peers) if !needs_certificates => peers,
            _ => certify(&peer_keys, &ca, names, domains, now)?,
        };
        let admin_token = kept.admin_token.map_or_else(new_token, Ok)?;
        let user_password = kept.user_password.map_or_else(new_token, Ok)?;
        let previous_cas = previous(&kept.trusted_cas, &ca, now);
        Ok(Self { ca, previous_cas, peer_keys, peers, admin_token, user_password })
    }

    /// Stands for the keys of the brokers, and tells nothing about them.
    pub(crate) fn peer_keys_hash(&self) -> String {
        content_hash::of(&json!(self.peer_keys))
    }

    /// The files of the Secret with the authority.
    pub(crate) fn authority_files(&self) -> Vec<(String, String)> {
        vec![("ca.crt".to_owned(), self.ca.certificate.clone()), ("ca.key".to_owned(), self.ca.key.clone())]
    }

    /// The files of the Secret with the certificates of the pods.
    pub(crate) fn certificate_files(&self) -> Vec<(String, String)> {
        let of_pods = self.peers.by_pod.iter().map(|(pod, pem)| (format!("{pod}{CERTIFICATE_SUFFIX}"), pem.clone()));
        of_pods.chain([("ca.crt".to_owned(), self.trusted_cas())]).collect()
    }

    /// All authorities that the brokers are to trust.
    pub(crate) fn trusted_cas(&self) -> String {
        format!("{}{}", self.ca.certificate, self.previous_cas)
    }
}

/// Whether it is time to replace what ends then.
pub(crate) fn ends_soon(not_after: Timestamp, now: Timestamp) -> bool {
    not_after < in_days(now, RENEW_DAYS_BEFORE_END)
}

/// Whether all brokers know an authority by now.
fn is_trusted(ca: &Identity, now: Timestamp) -> bool {
    let since = parsed(&ca.certificate, |certificate| certificate.validity().not_before.timestamp());
    since
        .and_then(|since| Timestamp::from_second(since).ok())
        .is_some_and(|since| in_days(since, TRUSTED_AFTER_DAYS) <= now)
}

/// Whether one of these authorities has signed a certificate.
fn is_certified(certificate: &str, trusted: &str) -> bool {
    certificates(trusted).any(|ca| key_id(&ca) == signer(certificate))
}

/// What is trusted besides an authority, until it ends.
fn previous(trusted: &str, ca: &Identity, now: Timestamp) -> String {
    let is_over = |one: &str| not_after(one).is_none_or(|end| end <= now);
    certificates(trusted).filter(|one| key_id(one) != key_id(&ca.certificate) && !is_over(one)).collect()
}

/// Each certificate of a text on its own.
fn certificates(pem: &str) -> impl Iterator<Item = String> + '_ {
    const END: &str = "-----END CERTIFICATE-----";
    pem.split_inclusive(END).filter(|one| one.contains(END)).map(|one| format!("{}\n", one.trim()))
}

/// Something of a certificate, if it can be read.
fn parsed<T>(pem: &str, read: impl FnOnce(&x509_parser::certificate::X509Certificate<'_>) -> T) -> Option<T> {
    let pem = Pem::iter_from_buffer(pem.as_bytes()).next()?.ok()?;
    pem.parse_x509().ok().map(|certificate| read(&certificate))
}

/// The DNS names that a certificate is valid for.
pub(crate) fn certified_names(pem: &str) -> Vec<String> {
    let names = parsed(pem, |certificate| {
        let alternatives = certificate.subject_alternative_name().ok()??;
        let dns_name = |name: &GeneralName<'_>| match name {
            GeneralName::DNSName(name) => Some((*name).to_owned()),
            _ => None,
        };
        Some(alternatives.value.general_names.iter().filter_map(dns_name).collect())
    });
    names.flatten().unwrap_or_default()
}

/// When a certificate ends.
pub(crate) fn not_after(pem: &str) -> Option<Timestamp> {
    Timestamp::from_second(parsed(pem, |certificate| certificate.validity().not_after.timestamp())?).ok()
}

/// By which the certificates that an authority signs name it.
fn key_id(pem: &str) -> Option<Vec<u8>> {
    parsed(pem, |certificate| {
        certificate.extensions().iter().find_map(|extension| match extension.parsed_extension() {
            ParsedExtension::SubjectKeyIdentifier(id) => Some(id.0.to_vec()),
            _ => None,
        })
    })?
}

/// The authority that has signed a certificate.
fn signer(pem: &str) -> Option<Vec<u8>> {
    parsed(pem, |certificate| {
        certificate.extensions().iter().find_map(|extension| match extension.parsed_extension() {
            ParsedExtension::AuthorityKeyIdentifier(id) => Some(id.key_identifier.as_ref()?.0.to_vec()),
            _ => None,
        })
    })?
}

fn new_ca(names: &Names, now: Timestamp) -> Result<Identity, PkiError> {
    let key = KeyPair::generate()?;
    let certificate = ca_params(&names.broker, &names.namespace, now, in_days(now, CA_DAYS)).self_signed(&key)?.pem();
    let not_after = not_after(&certificate).ok_or(PkiError::Unreadable)?;
    Ok(Identity { certificate, key: key.serialize_pem(), not_after })
}

fn new_peer_keys(names: &Names) -> Result<ByPod, PkiError> {
    (0..REPLICAS_MAX).map(|ordinal| Ok((names.pod(ordinal), KeyPair::generate()?.serialize_pem()))).collect()
}

/// Signs a certificate for each key that is valid for the names of its pod, and for those of no other.
fn certify(
    keys: &ByPod,
    ca: &Identity,
    names: &Names,
    domains: &BTreeSet<String>,
    now: Timestamp,
) -> Result<PeerCertificates, PkiError> {
    // An issuer consists of its name and its key, and both are those of the existing CA. After a restore, that name may have another namespace.
    let namespace = parsed(&ca.certificate, |certificate| {
        Some(certificate.subject().iter_organization().next()?.as_str().ok()?.to_owned())
    });
    let namespace = namespace.flatten().unwrap_or_else(|| names.namespace.clone());
    let issuer = Issuer::new(ca_params(&names.broker, &namespace, now, ca.not_after), KeyPair::from_pem(&ca.key)?);
    let sign = |(pod, key): (&String, &String)| {
        let mut params = CertificateParams::new(dns_names(pod, names, domains))?;
        params.subject_alt_names.push(SanType::IpAddress(Ipv4Addr::LOCALHOST.into()));
        params.distinguished_name = rcgen::DistinguishedName::new();
        params.distinguished_name.push(DnType::CommonName, pod);
        params.use_authority_key_identifier_extension = true;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
        set_validity(&mut params, now, in_days(now, PEER_DAYS).min(ca.not_after));
        Ok((pod.clone(), params.signed_by(&KeyPair::from_pem(key)?, &issuer)?.pem()))
    };
    PeerCertificates::of(keys.iter().map(sign).collect::<Result<_, PkiError>>()?).ok_or(PkiError::Unreadable)
}

/// Peers demand only a pod's whole name, which comes first. The others are for the admin API: as the operator, Jobs, readers and a
/// forwarded port reach it.
fn dns_names(pod: &str, names: &Names, domains: &BTreeSet<String>) -> Vec<String> {
    let (peers, admin, namespace) = (names.peers_service(), names.admin_service(), &names.namespace);
    let short = [format!("{pod}.{peers}"), peers, admin.clone()];
    let whole =
        short.iter().flat_map(|name| domains.iter().map(move |domain| format!("{name}.{namespace}.svc.{domain}")));
    let others = [format!("{admin}.{namespace}.svc"), pod.to_owned(), "localhost".to_owned()];
    whole.chain(short.clone()).chain(others).collect()
}

fn ca_params(broker: &str, namespace: &str, now: Timestamp, not_after: Timestamp) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name = rcgen::DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, format!("{broker} peers"));
    params.distinguished_name.push(DnType::OrganizationName, namespace);
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    set_validity(&mut params, now, not_after);
    params
}

/// Sets the validity in whole days, from the day before, to tolerate small differences between clocks.
fn set_validity(params: &mut CertificateParams, now: Timestamp, not_after: Timestamp) {
    let day = |timestamp: Timestamp| {
        let date = timestamp.to_zoned(TimeZone::UTC).date();
        date_time_ymd(i32::from(date.year()), date.month().unsigned_abs(), date.day().unsigned_abs())
    };
    params.not_before = day(in_days(now, -1));
    params.not_after = day(not_after);
}

/// A token that nobody can guess.
pub(crate) fn new_token() -> Result<String, PkiError> {
    let mut bytes = [0u8; TOKEN_BYTES];
    SystemRandom::new().fill(&mut bytes).map_err(|_| PkiError::Randomness)?;
    Ok(bytes.iter().map(|byte| format!("{byte:02x}")).collect())
}

fn in_days(now: Timestamp, days: i64) -> Timestamp {
    now.saturating_add((days * 24).hours()).unwrap_or(now)
}

fn identity(secret: &Arc<Secret>, certificate: &str, key: &str) -> Option<Identity> {
    let (certificate, key) = (text(secret, certificate)?, text(secret, key)?);
    let not_after = not_after(&certificate)?;
    KeyPair::from_pem(&key).is_ok().then_some(Identity { certificate, key, not_after })
}

/// The token in the Secret of the admin API, if it can be used.
pub(crate) fn admin_token(secret: &Arc<Secret>) -> Option<String> {
    text(secret, "token").filter(|token| !token.is_empty())
}

/// The authorities in a Secret, PEM.
pub(crate) fn authorities(secret: &Arc<Secret>) -> Option<String> {
    text(secret, "ca.crt")
}

/// The files of all pods; `None` if one is missing.
fn by_pod(secret: &Arc<Secret>, names: &Names, suffix: &str) -> Option<ByPod> {
    let file = |pod: String| text(secret, &format!("{pod}{suffix}")).map(|text| (pod, text));
    (0..REPLICAS_MAX).map(|ordinal| file(names.pod(ordinal))).collect()
}

fn text(secret: &Arc<Secret>, key: &str) -> Option<String> {
    String::from_utf8(secret.data.as_ref()?.get(key)?.0.clone()).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names() -> Names {
        Names { broker: "mqtt".to_owned(), namespace: "ns".to_owned() }
    }

    fn now() -> Timestamp {
        "2026-03-01T00:00:00Z".parse().unwrap()
    }

    fn complete(kept: Kept, now: Timestamp) -> Credentials {
        Credentials::complete(kept, &names(), &["cluster.local".to_owned()].into(), now).unwrap()
    }

    fn kept(credentials: &Credentials) -> Kept {
        Kept {
            ca: Some(credentials.ca.clone()),
            trusted_cas: credentials.trusted_cas(),
            peer_keys: Some(credentials.peer_keys.clone()),
            peers: Some(credentials.peers.clone()),
            admin_token: Some(credentials.admin_token.clone()),
            user_password: Some(credentials.user_password.clone()),
        }
    }

    #[test]
    fn what_is_good_is_kept() {
        let made = complete(Kept::default(), now());
        assert_eq!((made.admin_token.len(), made.user_password.len()), (64, 64));
        assert_eq!(complete(kept(&made), in_days(now(), 300)), made);
    }

    #[test]
    fn certificates_are_renewed_before_their_end_by_the_same_authority_and_for_the_same_keys() {
        let made = complete(Kept::default(), now());
        let later = in_days(now(), PEER_DAYS - RENEW_DAYS_BEFORE_END + 1);
        let renewed = complete(kept(&made), later);
        assert_eq!(renewed.ca, made.ca);
        assert_eq!(renewed.admin_token, made.admin_token);
        assert_eq!(renewed.peer_keys_hash(), made.peer_keys_hash());
        assert!(renewed.peers.not_after > made.peers.not_after);
    }

    #[test]
    fn a_new_authority_is_trusted_by_all_before_it_signs_and_the_old_one_until_its_end() {
        let made = complete(Kept::default(), now());
        assert_eq!(made.previous_cas, "");
        // Near the old one's end, and when its Secret was lost.
        let near_its_end = in_days(now(), CA_DAYS - RENEW_DAYS_BEFORE_END + 1);
        let last_peer = complete(kept(&made), in_days(near_its_end, -30));
        assert_eq!(last_peer.ca, made.ca);
        for (before, at) in [(kept(&last_peer), near_its_end), (Kept { ca: None, ..kept(&made) }, now())] {
            let (old_ca, old_peer) = (before.trusted_cas.clone(), before.peers.clone().unwrap());
            let changed = complete(before, at);
            assert!(!old_ca.contains(&changed.ca.certificate));
            assert_eq!((changed.previous_cas.as_str(), &changed.peers), (old_ca.as_str(), &old_peer));
            assert_eq!(complete(kept(&changed), at), changed, "nothing more is to be made");

            let later = in_days(at, TRUSTED_AFTER_DAYS);
            let signed = complete(kept(&changed), later);
            assert_eq!((&signed.ca, &signed.previous_cas), (&changed.ca, &changed.previous_cas));
            assert_eq!(signer(signed.peers.first()), key_id(&signed.ca.certificate));
            assert_eq!(complete(kept(&signed), later), signed);
        }
    }

    #[test]
    fn an_authority_that_has_ended_is_forgotten() {
        let made = complete(Kept::default(), now());
        let changed = complete(Kept { ca: None, ..kept(&made) }, in_days(now(), 100));
        assert!(!changed.previous_cas.is_empty());
        let late = complete(kept(&changed), in_days(now(), CA_DAYS + 1));
        assert_eq!(late.previous_cas, "");
    }

    #[test]
    fn a_secret_without_its_annotation_is_as_good() {
        let made = complete(Kept::default(), now());
        let data = |pairs: [(&str, &String); 2]| {
            let data = pairs.map(|(key, value)| (key.to_owned(), k8s_openapi::ByteString(value.clone().into_bytes())));
            Arc::new(Secret { data: Some(data.into()), ..Secret::default() })
        };
        let ca = data([("ca.crt", &made.ca.certificate), ("ca.key", &made.ca.key)]);
        assert_eq!(Kept::read(&names(), Some(&ca), None, None, None, None).ca, Some(made.ca));
    }

    #[test]
    fn damaged_secrets_count_as_missing() {
        let secret = Arc::new(Secret::default());
        let empty = Some(&secret);
        assert_eq!(Kept::read(&names(), empty, empty, empty, empty, empty), Kept::default());
    }

    #[test]
    fn each_pod_has_its_own_key_and_a_certificate_for_no_other_pod() {
        let made = complete(Kept::default(), now());
        assert_eq!(made.peer_keys.values().collect::<std::collections::BTreeSet<_>>().len(), REPLICAS_MAX as usize);
        for (pod, key) in &made.peer_keys {
            let (names, certified) = parsed(&made.peers.by_pod[pod], |certificate| {
                let names = &certificate.subject_alternative_name().unwrap().unwrap().value.general_names;
                let names: Vec<String> = names.iter().map(ToString::to_string).collect();
                (names, certificate.public_key().subject_public_key.data.to_vec())
            })
            .unwrap();
            let wanted = "POD.mqtt-peers.ns.svc.cluster.local mqtt-peers.ns.svc.cluster.local mqtt-admin.ns.svc.cluster.local \
                          POD.mqtt-peers mqtt-peers mqtt-admin mqtt-admin.ns.svc POD localhost";
            let wanted = wanted.split(' ').map(|name| format!("DNSName({})", name.replace("POD", pod)));
            assert_eq!(names, Vec::from_iter(wanted.chain(["IPAddress(7f:00:00:01)".to_owned()])));
            assert_eq!(certified, KeyPair::from_pem(key).unwrap().public_key_raw());
        }
    }

    #[test]
    fn another_domain_or_namespace_gets_certificates_of_the_same_authority_at_once() {
        let made = complete(Kept::default(), now());
        let subject = parsed(&made.ca.certificate, |certificate| certificate.subject().as_raw().to_vec());
        for (namespace, domains) in [("ns", &["a"][..]), ("ns", &["a", "cluster.local"]), ("other", &["cluster.local"])]
        {
            let names = Names { namespace: namespace.to_owned(), ..names() };
            let domains: BTreeSet<String> = domains.iter().map(|domain| (*domain).to_owned()).collect();
            let moved = Credentials::complete(kept(&made), &names, &domains, now()).unwrap();
            assert!(moved.peers.have_names(&names, &domains) && !made.peers.have_names(&names, &domains));
            assert_eq!(parsed(moved.peers.first(), |certificate| certificate.issuer().as_raw().to_vec()), subject);
            assert_eq!(Credentials { peers: made.peers.clone(), ..moved.clone() }, made);
            assert_eq!(Credentials::complete(kept(&moved), &names, &domains, now()).unwrap(), moved);
        }
    }

    #[test]
    fn new_keys_get_certificates_even_if_the_operator_ended_after_it_had_stored_them() {
        let made = complete(Kept::default(), now());
        let replaced = complete(Kept { peer_keys: None, ..kept(&made) }, now());
        assert_ne!(replaced.peer_keys_hash(), made.peer_keys_hash());
        let interrupted = complete(Kept { peers: Some(made.peers.clone()), ..kept(&replaced) }, now());
        assert_ne!(interrupted.peers, made.peers);
        assert_eq!((&interrupted.ca, &interrupted.peer_keys), (&made.ca, &replaced.peer_keys));
        assert!(replaced.peers.are_for(&replaced.peer_keys) && interrupted.peers.are_for(&replaced.peer_keys));
        assert_eq!(complete(kept(&interrupted), now()), interrupted);
    }
}
