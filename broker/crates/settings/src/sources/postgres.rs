//! A PostgreSQL database as a source, asked with the user's own queries.

use std::fmt;
use std::num::NonZeroU32;
use std::path::PathBuf;

use mqtt_settings_macro::forms;
use serde_json::Value;

use crate::schema::rules;
use crate::secrets::SourceSecret;

#[forms(broker)]
mod declaration {
    /// A PostgreSQL database.
    #[derive(Clone, PartialEq, Eq)]
    #[schemars(extend("x-kubernetes-validations" = database_rules()))]
    pub struct PostgresSettings {
        /// The address without a password, such as `postgres://mqtt@db:5432/accounts`.
        ///
        /// The database, as `postgres://USER@HOST:PORT/NAME` with libpq's parameters such as `sslmode`.
        /// Default: none; `url_file` is required instead.
        /// Reload: yes.
        #[schemars(length(min = 1, max = 2048))]
        pub url: Option<String>,

        /// Secret with the address, which may have a password.
        ///
        /// File with that address.
        /// Default: none.
        /// Reload: yes.
        #[file(url_file: Option<PathBuf>)]
        pub url_from: Option<SourceSecret>,

        /// Secret with the password of the database's user.
        ///
        /// File with the password of the database's user.
        /// Default: the password in the address.
        /// Reload: yes.
        #[file(password_file: Option<PathBuf>)]
        pub password: Option<SourceSecret>,

        /// Secret with the certificate authority of the database (PEM).
        ///
        /// Certificate authority of the server (PEM).
        /// Default: as `sslmode` says.
        /// Reload: yes.
        #[file(ca_file: Option<PathBuf>)]
        pub ca: Option<SourceSecret>,

        /// The product that the queries were written for.
        ///
        /// The columns of the queries: `emqx`, `go_auth` or `vernemq`.
        /// Default: required.
        /// Reload: yes.
        pub format: Layout,

        /// The query for a login. Placeholders such as `${username}` become bound parameters.
        ///
        /// The query for a user's password hash. Its placeholders become bound parameters.
        /// Default: none.
        /// Reload: yes.
        #[schemars(length(min = 1))]
        pub login_query: Option<String>,

        /// The query for one number or boolean that says whether the client may use every topic.
        ///
        /// The query for whether a client may use every topic, which returns true or a number above 0.
        /// Default: none.
        /// Reload: yes.
        #[schemars(length(min = 1))]
        pub superuser_query: Option<String>,

        /// The query for the rules of a client.
        ///
        /// The query for a client's rules.
        /// Default: none.
        /// Reload: yes.
        #[schemars(length(min = 1))]
        pub topics_query: Option<String>,

        /// How the passwords are hashed.
        ///
        /// How passwords are stored.
        #[file(default)]
        pub password_hash: Option<HashSettings>,
    }

    /// How the passwords in a database are hashed.
    #[derive(Clone, Debug, Default, PartialEq, Eq)]
    pub struct HashSettings {
        /// `Auto` is for hashes that name their algorithm, such as bcrypt. With `Database`, the query checks `${password}`, and a row accepts.
        /// Other hashes are in hex. Defaults to `Auto`.
        ///
        /// `auto` for hashes that name their algorithm, as in a password file. `md5`, `sha1`, `sha256`, `sha512` or `pbkdf2` for
        /// hexadecimal ones with a column `salt`. `plain` for clear text. `database` if the query checks `${password}` itself.
        /// Default: `auto`.
        /// Reload: yes.
        #[file(default)]
        pub algorithm: Option<HashAlgorithm>,

        /// Where the salt is joined to the password. Defaults to `Prefix`.
        ///
        /// Where the salt stands beside the password: `prefix`, `suffix`, or `disable` for none.
        /// Default: `prefix`.
        /// Reload: yes.
        #[file(default)]
        pub salt_position: Option<SaltPosition>,

        /// The hash function of `Pbkdf2`. Defaults to `Sha256`.
        ///
        /// The hash function of `pbkdf2`: `sha1`, `sha256`, `sha384` or `sha512`.
        /// Default: `sha256`.
        /// Reload: yes.
        #[file(default)]
        pub function: Option<HashFunction>,

        /// The iterations of `Pbkdf2`. Defaults to 4096.
        ///
        /// The iterations of `pbkdf2`, at most 1000000.
        /// Default: 4096.
        /// Reload: yes.
        #[schemars(range(min = 1))]
        pub iterations: Option<NonZeroU32>,

        /// The encoding of the salt in PBKDF2 hashes of mosquitto-go-auth. Defaults to `Base64`.
        ///
        /// The salt in mosquitto-go-auth's `PBKDF2$…`: `base64` or `utf8`.
        /// Default: `base64`.
        /// Reload: yes.
        #[file(default)]
        pub salt_encoding: Option<SaltEncoding>,
    }

    /// The broker for which the tables were made.
    pub enum Layout {
        /// EMQX 5.
        Emqx,
        /// mosquitto-go-auth.
        GoAuth,
        /// VerneMQ.
        Vernemq,
    }

    /// How a password is hashed.
    #[derive(Default)]
    pub enum HashAlgorithm {
        #[default]
        #[serde(alias = "bcrypt")]
        Auto,
        Plain,
        Md5,
        Sha1,
        Sha256,
        Sha512,
        Pbkdf2,
        Database,
    }

    /// Where the salt stands beside the password.
    #[derive(Default)]
    pub enum SaltPosition {
        #[default]
        Prefix,
        Suffix,
        Disable,
    }

    /// The hash function of PBKDF2.
    #[derive(Default)]
    pub enum HashFunction {
        Sha1,
        #[default]
        Sha256,
        Sha384,
        Sha512,
    }

    /// The encoding of a salt in mosquitto-go-auth's hashes.
    #[derive(Default)]
    pub enum SaltEncoding {
        #[default]
        Base64,
        Utf8,
    }
}

fn database_rules() -> Value {
    rules([("has(self.url) != has(self.urlFrom)", "auth.sources: postgres needs either url or urlFrom")])
}

/// The address may have a password.
impl fmt::Debug for file::PostgresSettings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PostgresSettings").field("format", &self.format).finish_non_exhaustive()
    }
}
