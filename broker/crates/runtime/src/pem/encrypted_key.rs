//! Private keys that are encrypted with a password, as OpenSSL 3 does it with `-aes256`: PKCS#8 with PBES2 (RFC 8018), PBKDF2 and AES.
//!
//! The crate `pkcs5` does not read them all: it refuses a salt of more than 32 bytes.

use std::num::NonZeroU32;
use std::path::Path;

use anyhow::{Context as _, Result, ensure};
use aws_lc_rs::cipher::{self, DecryptionContext, PaddedBlockDecryptingKey, UnboundCipherKey};
use aws_lc_rs::pbkdf2;
use rustls_pki_types::PrivateKeyDer;
use x509_parser::asn1_rs::oid;

use crate::limits::{KEY_ITERATIONS_MAX, KEY_PASSWORD_FILE_BYTES_MAX};
use crate::settings_file;
use crate::x509::der::{self, Element};

const PBES2: &[u8] = &oid!(raw 1.2.840.113549.1.5.13);
const PBKDF2: &[u8] = &oid!(raw 1.2.840.113549.1.5.12);
/// The beginnings of the object identifiers of HMACs and of the modes of AES.
const HMAC: &[u8] = &oid!(raw 1.2.840.113549.2);
const AES: &[u8] = &oid!(raw 2.16.840.1.101.3.4.1);

/// An encrypted key; displayed as its path.
#[derive(derive_more::Display)]
#[display("{}", path.display())]
pub(super) struct EncryptedKey<'a> {
    pub(super) path: &'a Path,
    /// `None` in the traditional format, with a header `Proc-Type`.
    pub(super) pkcs8: Option<&'a [u8]>,
}

/// How a key is encrypted.
struct Encryption<'a> {
    hmac: pbkdf2::Algorithm,
    salt: &'a [u8],
    iterations: NonZeroU32,
    cipher: &'static cipher::Algorithm,
    cipher_key_bytes: usize,
    iv: [u8; cipher::AES_CBC_IV_LEN],
    encrypted: &'a [u8],
}

/// Decrypts a key with the first line of `password_file`.
pub(super) fn decrypt(key: EncryptedKey<'_>, password_file: Option<&Path>) -> Result<PrivateKeyDer<'static>> {
    let decrypt = format!("decrypt it with `openssl pkey -in {key} -out NEW.key`");
    let convert = format!("{decrypt}, or add `-aes256` to that command and give key_password_file");
    let encryption = key.pkcs8.and_then(Encryption::parse).with_context(|| {
        format!(
            "key {key} is encrypted in a way that is not supported, such as DES or the traditional format: {convert}"
        )
    })?;
    let iterations = encryption.iterations.get();
    ensure!(
        iterations <= KEY_ITERATIONS_MAX,
        "key {key} is encrypted with {iterations} iterations, more than the limit of {KEY_ITERATIONS_MAX}: {convert}"
    );
    let file = password_file
        .with_context(|| format!("key {key} is encrypted: give key_password_file beside key_file, or {decrypt}"))?;
    let text = settings_file::read_to_string(file, KEY_PASSWORD_FILE_BYTES_MAX)
        .with_context(|| format!("key_password_file: cannot read {}", file.display()))?;
    let password = text.split(['\r', '\n']).next().unwrap_or_default();
    let plain = encryption.decrypt(password.as_bytes()).with_context(|| {
        format!("key {key} is encrypted with another password than the first line of {}: correct it", file.display())
    })?;
    Ok(PrivateKeyDer::Pkcs8(plain.into()))
}

impl<'a> Encryption<'a> {
    /// `None` unless it is supported.
    fn parse(pkcs8: &'a [u8]) -> Option<Encryption<'a>> {
        let parameters_of = |algorithm: Element<'a>, wanted: &[u8]| {
            algorithm.fields().and_then(|[id, parameters]| (id.value == wanted).then_some(parameters))
        };
        let [scheme, encrypted] = Element::whole(pkcs8)?.fields()?;
        let [derivation, cipher] = parameters_of(scheme, PBES2)?.fields()?;
        let derivation = parameters_of(derivation, PBKDF2)?;
        let [salt, iterations] = derivation.fields()?;
        let mut digits = iterations.unsigned().iter();
        let iterations = digits.try_fold(0_u32, |sum, digit| Some(sum.checked_mul(256)? | u32::from(*digit)))?;
        let hmac = match derivation.children().find(|field| field.tag == der::SEQUENCE) {
            None => pbkdf2::PBKDF2_HMAC_SHA1,
            Some(hmac) => match hmac.children().next()?.value.strip_prefix(HMAC)? {
                [7] => pbkdf2::PBKDF2_HMAC_SHA1,
                [9] => pbkdf2::PBKDF2_HMAC_SHA256,
                [10] => pbkdf2::PBKDF2_HMAC_SHA384,
                [11] => pbkdf2::PBKDF2_HMAC_SHA512,
                _ => return None,
            },
        };
        let [cipher, iv] = cipher.fields()?;
        let (cipher, cipher_key_bytes) = match cipher.value.strip_prefix(AES)? {
            [2] => (&cipher::AES_128, cipher::AES_128_KEY_LEN),
            [22] => (&cipher::AES_192, cipher::AES_192_KEY_LEN),
            [42] => (&cipher::AES_256, cipher::AES_256_KEY_LEN),
            _ => return None,
        };
        Some(Encryption {
            hmac,
            salt: salt.value,
            iterations: NonZeroU32::new(iterations)?,
            cipher,
            cipher_key_bytes,
            iv: iv.value.try_into().ok()?,
            encrypted: encrypted.value,
        })
    }

    /// `None` if the password is wrong.
    fn decrypt(&self, password: &[u8]) -> Option<Vec<u8>> {
        let mut key = vec![0; self.cipher_key_bytes];
        pbkdf2::derive(self.hmac, self.iterations, self.salt, password, &mut key);
        let key = PaddedBlockDecryptingKey::cbc_pkcs7(UnboundCipherKey::new(self.cipher, &key).ok()?).ok()?;
        let mut bytes = self.encrypted.to_vec();
        let plain = key.decrypt(&mut bytes, DecryptionContext::Iv128(self.iv.into())).ok()?;
        // One of 256 wrong passwords gives a valid padding.
        Element::whole(plain).map(|key| key.encoded.to_vec())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_salt_and_lengths_of_up_to_four_bytes_are_read() {
        let key = |zeros: u8| {
            let field = |tag: u8, value: &[u8]| {
                [&[tag, 0x81 + zeros], &vec![0; zeros.into()][..], &[value.len() as u8], value].concat()
            };
            let algorithm = |id: &[u8], parameters: &[u8]| der::sequence(&[&field(der::OBJECT_ID, id), parameters]);
            let derivation = der::sequence(&[&field(der::OCTET_STRING, &[7; 64]), &field(der::INTEGER, &[8, 0])]);
            let cipher = algorithm(&[AES, &[42]].concat(), &field(der::OCTET_STRING, &[0; 16]));
            let scheme = algorithm(PBES2, &der::sequence(&[&algorithm(PBKDF2, &derivation), &cipher]));
            der::sequence(&[&scheme, &field(der::OCTET_STRING, &[0; 16])])
        };
        let read = |zeros| Encryption::parse(&key(zeros)).map(|read| (read.salt.len(), read.iterations.get()));
        assert_eq!([0, 3, 4].map(read), [Some((64, 2048)), Some((64, 2048)), None]);
    }
}
