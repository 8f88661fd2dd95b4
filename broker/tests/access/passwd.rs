//! `mqtt-broker passwd` on a terminal, and with generated passwords.

use std::fs::{File, OpenOptions};
use std::io::{Read as _, Write as _};
use std::process::{Command, Stdio};
use std::sync::mpsc;
use std::time::Duration;

use mqtt_auth::Passwords;
use mqtt_test_support::broker::{passwd, program};
use rustix::pty::{OpenptFlags, grantpt, openpt, ptsname, unlockpt};

/// The longest that the program may take to write something.
const PATIENCE: Duration = Duration::from_secs(30);

/// A person at a terminal: what the terminal shows, and a keyboard.
struct Person {
    keyboard: File,
    shown: String,
    screen: mpsc::Receiver<Vec<u8>>,
}

impl Person {
    fn waits_for(&mut self, text: &str) {
        while !self.shown.contains(text) {
            let more = self.screen.recv_timeout(PATIENCE);
            let more = more.unwrap_or_else(|_| panic!("no {text:?} in {:?}", self.shown));
            self.shown.push_str(&String::from_utf8_lossy(&more));
        }
    }

    fn types(&mut self, line: &str) {
        writeln!(self.keyboard, "{line}").unwrap();
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn a_password_that_is_typed_is_asked_for_twice_and_never_shown() {
    for (repeated, same) in [("s3cret", true), ("s3crets", false)] {
        let folder = tempfile::tempdir().unwrap();
        let users = folder.path().join("users");
        let master = openpt(OpenptFlags::RDWR | OpenptFlags::NOCTTY).unwrap();
        grantpt(&master).unwrap();
        unlockpt(&master).unwrap();
        let name = ptsname(&master, Vec::new()).unwrap();
        let terminal = || OpenOptions::new().read(true).write(true).open(name.to_str().unwrap()).unwrap();
        let mut child = Command::new(program())
            .arg("passwd")
            .arg(&users)
            .arg("ann")
            .stdin(Stdio::from(terminal()))
            .stdout(Stdio::null())
            .stderr(Stdio::from(terminal()))
            .spawn()
            .unwrap();
        let keyboard = File::from(master);
        let mut display = keyboard.try_clone().unwrap();
        let (sender, screen) = mpsc::channel();
        std::thread::spawn(move || {
            let mut bytes = [0; 1024];
            // The terminal's end is an error (EIO).
            while let Ok(count @ 1..) = display.read(&mut bytes) {
                if sender.send(bytes[..count].to_vec()).is_err() {
                    return;
                }
            }
        });
        let mut person = Person { keyboard, shown: String::new(), screen };
        person.waits_for("Password: ");
        person.types("s3cret");
        person.waits_for("Repeat the password: ");
        person.types(repeated);
        assert_eq!(child.wait().unwrap().success(), same, "{}", person.shown);
        if !same {
            person.waits_for("the two passwords differ");
        }
        assert!(!person.shown.contains("s3cret"), "the terminal showed {:?}", person.shown);
        assert_eq!(users.exists(), same);
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn a_link_at_the_place_of_the_new_file_is_not_followed() {
    let folder = tempfile::tempdir().unwrap();
    let [users, unfinished, victim] = ["users", "users.unfinished", "victim"].map(|name| folder.path().join(name));
    std::fs::write(&victim, "precious").unwrap();
    std::os::unix::fs::symlink(&victim, unfinished).unwrap();
    passwd(&users, "ann", "s3cret", &[]);
    assert_eq!(std::fs::read_to_string(victim).unwrap(), "precious");
    assert!(std::fs::read_to_string(users).unwrap().starts_with("ann:"));
}

#[test]
#[ignore = "e2e/test processes"]
fn generated_passwords_are_printed_and_stored_or_nothing_changes() {
    let folder = tempfile::tempdir().unwrap();
    let list: Vec<u8> = "\u{feff}zoë\r\n\r\nbob\r\nzoë".encode_utf16().flat_map(u16::to_le_bytes).collect();
    std::fs::write(folder.path().join("list"), list).unwrap();
    let run = |words: &str, output: Stdio| {
        let mut command = Command::new(program());
        command.current_dir(&folder).args(["passwd", "users"]).args(words.split(' ')).stdout(output);
        let done = command.stdin(File::open(folder.path().join("list")).unwrap()).output().unwrap();
        (done.status.code().unwrap(), String::from_utf8(done.stdout).unwrap())
    };
    let [ann, replaced, listed] = ["ann", "--users-from list", "--users-from -"].map(|whom| {
        let (code, printed) = run(&format!("--generate {whom}"), Stdio::piped());
        assert_eq!(code, 0, "{whom}");
        printed
    });
    for words in ["--generate", "--users-from list", "--generate --delete ann", "--generate ann --users-from list"] {
        assert_eq!(run(words, Stdio::piped()), (2, String::new()), "{words}");
    }
    assert_eq!(run("--generate --users-from users", Stdio::piped()), (1, String::new()));
    let full = OpenOptions::new().write(true).open("/dev/full").unwrap();
    assert_eq!(run("--generate ann", full.into()).0, 1);

    let text = std::fs::read_to_string(folder.path().join("users")).unwrap();
    assert_eq!(text.matches(":$7$101$").count(), 3, "{text}");
    let passwords = Passwords::parse(&text).unwrap();
    let is_right = |line: &str| {
        let (user, password) = line.split_once(':').unwrap();
        passwords.proofs_of(user).verify(password.as_bytes())
    };
    let verdicts: Vec<bool> = format!("ann:{ann}{listed}{replaced}").lines().map(is_right).collect();
    assert_eq!(verdicts, [true, true, true, false, false]);
}

#[test]
#[ignore = "e2e/test processes"]
fn a_password_from_a_file_loses_its_byte_order_mark_and_is_refused_in_another_encoding() {
    let folder = tempfile::tempdir().unwrap();
    let (users, saved) = (folder.path().join("users"), folder.path().join("saved"));
    let run = |bytes: &[u8]| {
        std::fs::write(&saved, bytes).unwrap();
        let mut command = Command::new(program());
        command.arg("passwd").arg(&users).arg("ann").stdin(File::open(&saved).unwrap()).output().unwrap()
    };
    assert!(run(b"\xef\xbb\xbfs3cret\r\n").status.success());
    for other in [&b"s\xe9cret\n"[..], b"p\0w\0\n\0", b"\xff\xfep\0w\0\n\0"] {
        let said = String::from_utf8(run(other).stderr).unwrap();
        assert!(said.contains("the password is not UTF-8"), "{other:?}: {said}");
    }
    let passwords = Passwords::parse(&std::fs::read_to_string(&users).unwrap()).unwrap();
    assert!(passwords.proofs_of("ann").verify(b"s3cret"));
}
