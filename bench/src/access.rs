//! A certificate and passwords for one cluster, and the client's side of both.

use std::fs;
use std::num::NonZeroU32;
use std::path::Path;

use anyhow::Result;
use aws_lc_rs::pbkdf2;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use crate::tls::{self, Connector};

/// The certificate, its key, and the passwords in Mosquitto's format.
pub(crate) const FILES: [&str; 3] = [tls::CERTIFICATE_FILE, tls::KEY_FILE, PASSWORD_FILE];
const PASSWORD_FILE: &str = "passwords";
/// Of PBKDF2, as in `mosquitto_passwd`.
const ITERATIONS: NonZeroU32 = NonZeroU32::MIN.saturating_add(100);

/// What a device needs to get in.
#[derive(Clone)]
pub(crate) struct Access {
    /// The devices share so many users.
    pub(crate) users: u32,
    secret: u64,
    pub(crate) connector: Connector,
}

impl Access {
    /// Writes [`FILES`] into `folder`.
    pub(crate) fn create(folder: &Path, users: u32) -> Result<Access> {
        tls::create_certificate(folder)?;
        let connector = Connector::trusting(&folder.join(tls::CERTIFICATE_FILE))?;
        let access = Access { users, secret: rand::random(), connector };
        let passwords: String = (0..users).map(|number| access.password_line(number)).collect();
        fs::write(folder.join(PASSWORD_FILE), passwords)?;
        Ok(access)
    }

    /// User name and password of a device.
    pub(crate) fn credentials(&self, device: u32) -> (String, String) {
        let user = device % self.users;
        (format!("user-{user}"), format!("p{:x}-{user}", self.secret))
    }

    fn password_line(&self, device: u32) -> String {
        let ((user, password), salt, mut hash) = (self.credentials(device), rand::random::<[u8; 12]>(), [0; 64]);
        pbkdf2::derive(pbkdf2::PBKDF2_HMAC_SHA512, ITERATIONS, &salt, password.as_bytes(), &mut hash);
        format!("{user}:$7${ITERATIONS}${}${}\n", STANDARD.encode(salt), STANDARD.encode(hash))
    }
}
