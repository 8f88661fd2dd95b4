//! An encrypted backup is an ordinary one inside an [age](https://age-encryption.org/v1) file, so the program `age` opens it.
//!
//! No error shows a key: what was given as a public one may be secret.

#![allow(deprecated, reason = "the library prefers post-quantum keys, but `age-keygen` makes X25519 keys")]

use std::io::{self, BufRead, BufReader, Cursor, ErrorKind, Read, Seek, SeekFrom, Write};

use age::stream::StreamReader;
use age::{DecryptError, Decryptor, Encryptor, pq, x25519};
use anyhow::{Context as _, Result, anyhow, bail, ensure};

const MAGIC: &[u8] = b"age-encryption.org/";
const ARMOR_MAGIC: &[u8] = b"-----BEGIN AGE ENCR";
const BYTE_ORDER_MARK: char = '\u{feff}';
const RECIPIENTS_MAX: usize = 128;
/// The library sets no bound to the header of an age file, and parses it again after each line.
const HEADER_BYTES_MAX: u64 = 256 << 10;
const HEADER_LINES_MAX: usize = 4 * RECIPIENTS_MAX;
const DAMAGED: &str = "it is encrypted, and damaged or cut short; use another copy";

/// The keys for which backups are encrypted, and those that open them. Without any, backups are not encrypted.
#[derive(Default)]
pub struct Keys {
    classic: Vec<x25519::Recipient>,
    post_quantum: Vec<pq::Recipient>,
    identities: Vec<Box<dyn age::Identity + Send + Sync>>,
}

/// The backup in a file.
pub struct Opened<'i> {
    /// Its bytes, without encryption.
    pub content: Box<dyn Read + 'i>,
    /// Whether the file is encrypted.
    pub is_encrypted: bool,
}

/// Why an encrypted file cannot be opened.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Locked {
    #[error("it is encrypted; give its secret key with --identity FILE or MQTT_BACKUP_IDENTITY_FILE")]
    NoKey,
    #[error(
        "it is encrypted for another key, so the identity is the wrong key; give the one that belongs to a recipient of this backup"
    )]
    WrongKey,
    #[error("it is encrypted with {0}; open it with `age --decrypt` first")]
    Unsupported(&'static str),
}

/// The content of an age file.
pub(crate) struct Decrypted<R>(StreamReader<R>);

impl Keys {
    /// Adds the secret keys in a file of `age-keygen`, and their public keys as recipients.
    pub fn add_identities(&mut self, text: &str) -> Result<()> {
        let remedy = "name a file of age-keygen, with a line that begins with AGE-SECRET-KEY-";
        let lines = (1..).zip(text.lines().map(str::trim));
        for (number, line) in lines.filter(|(_, line)| !line.is_empty() && !line.starts_with('#')) {
            match (line.parse(), line.parse()) {
                (Ok(identity), _) => self.add_classic(identity),
                (_, Ok(identity)) => self.add_post_quantum(identity),
                _ if line.starts_with(BYTE_ORDER_MARK) => {
                    bail!("line {number} begins with a byte order mark; remove the mark")
                }
                _ if line.starts_with("age1") => bail!("line {number} is a public key; {remedy}"),
                _ => bail!("line {number} is not a secret key; {remedy}"),
            }
        }
        ensure!(!self.identities.is_empty(), "it has no secret key; {remedy}");
        Ok(())
    }

    /// Adds a public key.
    pub fn add_recipient(&mut self, text: &str) -> Result<()> {
        let remedy = "give the age1… that `age-keygen -y FILE` prints";
        match (text.trim().parse(), text.trim().parse()) {
            (Ok(recipient), _) => add_once(&mut self.classic, recipient),
            (_, Ok(recipient)) => add_once(&mut self.post_quantum, recipient),
            _ if Keys::is_secret(text) => bail!("it is a secret key; {remedy}"),
            _ if text.trim().starts_with(BYTE_ORDER_MARK) => bail!("it begins with a byte order mark; remove the mark"),
            _ => bail!("it is not an age public key; {remedy}"),
        }
        let count = self.classic.len() + self.post_quantum.len();
        ensure!(count <= RECIPIENTS_MAX, "there are more than {RECIPIENTS_MAX} recipients; name fewer");
        Ok(())
    }

    /// Makes sure that these keys open what they encrypt, if need be with a key that exists only here.
    pub fn add_own_identity(&mut self) {
        if !self.encrypts() || !self.identities.is_empty() {
            return;
        }
        match self.post_quantum.is_empty() {
            true => self.add_classic(x25519::Identity::generate()),
            false => self.add_post_quantum(pq::Identity::generate()),
        }
    }

    /// Whether a text has a secret key.
    pub fn is_secret(text: &str) -> bool {
        text.contains("AGE-SECRET-KEY-")
    }

    /// Whether there is a recipient.
    pub fn encrypts(&self) -> bool {
        !self.classic.is_empty() || !self.post_quantum.is_empty()
    }

    /// Has `fill` write to `output`, through the encryption if there is a recipient.
    pub fn write<T>(&self, output: &mut dyn Write, fill: impl FnOnce(&mut dyn Write) -> Result<T>) -> Result<T> {
        if !self.encrypts() {
            return fill(output);
        }
        let is_of_one_kind = self.classic.is_empty() || self.post_quantum.is_empty();
        ensure!(is_of_one_kind, "age does not mix post-quantum keys with others; give keys of one kind");
        let classic = self.classic.iter().map(|key| key as &dyn age::Recipient);
        let post_quantum = self.post_quantum.iter().map(|key| key as &dyn age::Recipient);
        let (encryptor, unwritable) =
            (Encryptor::with_recipients(classic.chain(post_quantum))?, "cannot write the backup");
        let mut writer = encryptor.wrap_output(output).context(unwritable)?;
        let filled = fill(&mut writer)?;
        writer.finish().and_then(|output| output.flush()).context(unwritable)?;
        Ok(filled)
    }

    /// Opens a file, encrypted or not. An error says whether a key is missing or wrong.
    pub fn open<'i>(&self, input: impl Read + 'i) -> Result<Opened<'i>> {
        let mut input = BufReader::new(input);
        let head = read_head(&mut input)?;
        let (is_encrypted, whole) = (head.starts_with(MAGIC), Cursor::new(head).chain(input));
        let content: Box<dyn Read + 'i> = if is_encrypted { Box::new(self.decrypt(whole)?) } else { Box::new(whole) };
        Ok(Opened { content, is_encrypted })
    }

    /// Opens an encrypted file so that any part of it can be read.
    pub(crate) fn open_seekable<R: BufRead + Seek>(&self, mut input: R) -> Result<Decrypted<R>> {
        read_head(&mut input)?;
        input.rewind()?;
        self.decrypt(input)
    }

    fn decrypt<R: BufRead>(&self, input: R) -> Result<Decrypted<R>> {
        let explain = |error| match error {
            DecryptError::NoMatchingKeys if self.identities.is_empty() => anyhow!(Locked::NoKey),
            DecryptError::NoMatchingKeys => anyhow!(Locked::WrongKey),
            DecryptError::Io(error) => anyhow!(in_words(error)),
            _ => anyhow!(DAMAGED),
        };
        let decryptor = Decryptor::new_buffered(input).map_err(explain)?;
        ensure!(!decryptor.is_scrypt(), Locked::Unsupported("a passphrase"));
        let identities = self.identities.iter().map(|key| &**key as &dyn age::Identity);
        decryptor.decrypt(identities).map(Decrypted).map_err(explain)
    }

    fn add_classic(&mut self, identity: x25519::Identity) {
        add_once(&mut self.classic, identity.to_public());
        self.identities.push(Box::new(identity));
    }

    fn add_post_quantum(&mut self, identity: pq::Identity) {
        add_once(&mut self.post_quantum, identity.to_public());
        self.identities.push(Box::new(identity));
    }
}

impl<R: Read> Read for Decrypted<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.read(buffer).map_err(in_words)
    }
}

impl<R: Read + Seek> Seek for Decrypted<R> {
    fn seek(&mut self, to: SeekFrom) -> io::Result<u64> {
        self.0.seek(to).map_err(in_words)
    }
}

/// Whether the input begins like an age file.
pub(crate) fn is_encrypted(input: impl Read) -> io::Result<bool> {
    read_magic(input).map(|magic| magic == MAGIC || magic == ARMOR_MAGIC)
}

fn read_magic(input: impl Read) -> io::Result<Vec<u8>> {
    let mut magic = Vec::new();
    input.take(MAGIC.len() as u64).read_to_end(&mut magic)?;
    Ok(magic)
}

/// The whole header of an age file, or the first bytes of any other.
fn read_head(input: impl BufRead) -> Result<Vec<u8>> {
    let mut input = input.take(HEADER_BYTES_MAX);
    let mut head = read_magic(&mut input)?;
    ensure!(head != ARMOR_MAGIC, Locked::Unsupported("--armor"));
    if head != MAGIC {
        return Ok(head);
    }
    for _ in 0..HEADER_LINES_MAX {
        let start = head.len();
        input.read_until(b'\n', &mut head)?;
        if head[start..].starts_with(b"--- ") && head.ends_with(b"\n") {
            return Ok(head);
        }
    }
    bail!(DAMAGED)
}

fn in_words(error: io::Error) -> io::Error {
    match error.kind() {
        ErrorKind::InvalidData | ErrorKind::UnexpectedEof => io::Error::new(ErrorKind::InvalidData, DAMAGED),
        _ => error,
    }
}

fn add_once<T: PartialEq>(all: &mut Vec<T>, one: T) {
    if !all.contains(&one) {
        all.push(one);
    }
}

#[cfg(test)]
mod tests {
    use age::secrecy::ExposeSecret as _;

    use super::*;

    fn for_recipient(public: &str) -> Keys {
        let mut keys = Keys::default();
        keys.add_recipient(public).unwrap();
        keys.add_own_identity();
        keys
    }

    fn encrypted(keys: &Keys, content: &[u8]) -> Vec<u8> {
        let mut file = Vec::new();
        keys.write(&mut file, |output| Ok(output.write_all(content)?)).unwrap();
        file
    }

    fn read(keys: &Keys, file: impl Read) -> Result<Vec<u8>, String> {
        let (mut opened, mut content) = (keys.open(file).map_err(|error| error.to_string())?, Vec::new());
        opened.content.read_to_end(&mut content).map_err(|error| error.to_string())?;
        Ok(content)
    }

    #[test]
    fn only_the_recipient_and_the_writer_open_a_file() {
        let (classic, newer) = (x25519::Identity::generate(), pq::Identity::generate());
        for (secret, public) in
            [(classic.to_string(), classic.to_public().to_string()), (newer.to_string(), newer.to_public().to_string())]
        {
            let (writer, mut owner) = (for_recipient(&public), Keys::default());
            let file = encrypted(&writer, b"content");
            assert_eq!(read(&owner, &file[..]), Err(Locked::NoKey.to_string()));
            assert_eq!(read(&for_recipient(&public), &file[..]), Err(Locked::WrongKey.to_string()));
            owner.add_identities(&format!("# a comment\r\n\r\n {} \r\n", secret.expose_secret())).unwrap();
            for (keys, file) in [(&owner, &file[..]), (&writer, &file[..]), (&owner, &b"content"[..])] {
                assert_eq!(read(keys, file).unwrap(), b"content");
            }
        }
    }

    #[test]
    fn a_file_that_is_cut_short_or_has_an_endless_header_is_damaged() {
        let keys = for_recipient(&x25519::Identity::generate().to_public().to_string());
        let file = encrypted(&keys, &vec![7; (64 << 10) + 1]);
        // The last chunk has 17 bytes.
        for length in [MAGIC.len(), 100, 2000, file.len() - 17, file.len() - 1] {
            assert_eq!(read(&keys, &file[..length]), Err(DAMAGED.to_owned()), "{length}");
        }
        for byte in *b"a\n" {
            assert_eq!(read(&keys, MAGIC.chain(io::repeat(byte))), Err(DAMAGED.to_owned()));
        }
    }

    #[test]
    fn a_byte_order_mark_before_a_key_is_named() {
        let (identity, mut keys) = (x25519::Identity::generate(), Keys::default());
        let joined = format!("{0}\n\u{feff}{0}", identity.to_string().expose_secret());
        for refused in [keys.add_recipient(&format!("\u{feff}{}", identity.to_public())), keys.add_identities(&joined)]
        {
            assert!(refused.unwrap_err().to_string().contains("begins with a byte order mark"));
        }
    }

    #[test]
    fn a_secret_key_in_the_wrong_place_is_not_shown() {
        let (secret, mut keys) = (x25519::Identity::generate().to_string(), Keys::default());
        let secret = secret.expose_secret();
        for refused in [keys.add_recipient(secret), keys.add_identities(&secret[..60]), keys.add_identities("# none")] {
            let refusal = refused.unwrap_err().to_string();
            assert!(refusal.contains("secret key") && !refusal.contains(&secret[20..40]), "{refusal}");
        }
    }
}
