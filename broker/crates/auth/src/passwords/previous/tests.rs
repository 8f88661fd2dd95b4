use std::time::Duration;

use aws_lc_rs::{digest, hmac, pbkdf2};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use tokio::time::Instant;

use super::*;
use crate::verified::Position;
use crate::{Access, Checked, HashId, Login, PasswordChecker, Passwords, Policy, Verdict, exchange};

/// A line with a hash of so many iterations.
fn line(user: &str, password: &str, iterations: u32) -> String {
    let mut hash = [0; 64];
    pbkdf2::derive(pbkdf2::PBKDF2_HMAC_SHA512, iterations.try_into().unwrap(), b"salt", password.as_bytes(), &mut hash);
    format!("{user}:$7${iterations}$c2FsdA==${}\n", STANDARD.encode(hash))
}

/// The file after `ann` has got the password `new`.
fn rotated(before: &str, iterations: u32, seconds: u64) -> String {
    WrittenPassword::all_in(before)["ann"].keep_in(&line("ann", "new", iterations), "ann", b"new", seconds)
}

async fn accepts(checker: &PasswordChecker, file: &Passwords, password: &str) -> bool {
    match checker.check(None, "ann", file.proofs_of("ann"), password.as_bytes(), 0, Instant::now()) {
        Checked::Wait(answer) => matches!(answer.await, Ok(Verdict::Right(_))),
        checked => matches!(checked, Checked::Right(_)),
    }
}

#[tokio::test]
async fn both_passwords_work_and_each_is_hashed_once_in_a_cluster() {
    for (old_iterations, new_iterations, hashes) in [(200, 200, 2), (200, 1, 1), (1, 200, 1), (1, 1, 0)] {
        let (checker, other) = (PasswordChecker::start(1).unwrap(), PasswordChecker::idle());
        let before = line("ann", "old", old_iterations);
        assert!(accepts(&checker, &Passwords::parse(&before).unwrap(), "old").await);
        let text = rotated(&before, new_iterations, 600);
        let file = Passwords::parse(&text).unwrap();
        checker.verified().prune(Position::default(), &file);
        for password in ["new", "old", "new", "old"] {
            assert!(accepts(&checker, &file, password).await, "{password}");
        }
        assert_eq!((checker.slow_hashes(), checker.previous_logins()), (hashes, 2));
        other.learn(checker.verified().page(Position::default(), &[]), &file);
        assert!(accepts(&other, &file, "old").await && accepts(&other, &file, "new").await);
        assert!(!accepts(&checker, &file, "wrong").await);

        let ended = Passwords::parse(&without_previous(&text, |user| user == "ann").0).unwrap();
        assert!(!accepts(&checker, &ended, "old").await && accepts(&checker, &ended, "new").await);
    }
}

#[tokio::test]
async fn the_previous_password_ends_without_a_reload() {
    let checker = PasswordChecker::start(1).unwrap();
    let file = Passwords::parse(&rotated(&line("ann", "old", 200), 200, 3)).unwrap();
    assert!(accepts(&checker, &file, "old").await);
    assert_eq!(checker.previous_logins(), 1);
    let until = file.previous_of("ann").unwrap().until;
    while wall_time().as_secs() < until {
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    assert!(!accepts(&checker, &file, "old").await && accepts(&checker, &file, "new").await);
    assert_eq!(file.proofs_of("ann").hashes().count(), file.proofs_of("nobody").hashes().count());
}

#[test]
fn a_refusal_does_not_tell_who_is_in_a_rotation_or_a_device() {
    let own = Passwords::parse(&(line("bob", "b", 1) + &line("eve", "e", 2))).unwrap();
    for (old_iterations, hashes) in [(1, 3), (2, 2), (3, 3)] {
        let devices = rotated(&line("ann", "old", old_iterations), 1, 600) + &line("pump", "p", 1);
        let file = own.with_devices(Some(Arc::new(Passwords::parse(&devices).unwrap())));
        let costs = |user: &str| {
            let mut costs: Vec<_> = file.proofs_of(user).hashes().map(|hash| hash.cost()).collect();
            costs.sort();
            costs
        };
        assert_eq!(costs("nobody").len(), hashes);
        for user in ["ann", "bob", "eve", "pump"] {
            assert_eq!(costs(user), costs("nobody"), "{user}");
        }
    }
}

#[test]
fn a_user_hides_a_device_of_its_name_with_all_its_passwords() {
    let before = format!("ann:{}\n", ScramVerifier::of(b"old", b"salt"));
    let devices = Arc::new(Passwords::parse(&(rotated(&before, 1, 600) + &line("pump", "p", 1))).unwrap());
    let file = Passwords::parse(&line("ann", "own", 1)).unwrap().with_devices(Some(devices));
    let verdicts = ["own", "new", "old"].map(|password| file.proofs_of("ann").verify(password.as_bytes()));
    assert_eq!(verdicts, [true, false, false]);
    assert!(file.scram_of("ann").is_none() && file.contains("pump") && file.proofs_of("pump").verify(b"p"));
}

#[test]
fn the_last_line_of_a_user_counts_and_a_damaged_previous_password_is_ignored() {
    let text = rotated(&line("ann", "old", 1), 1, 600);
    assert!(WrittenPassword::all_in(&text)["ann"].has_previous());
    let expired = rotated(&line("ann", "old", 1), 1, 0);
    assert!(!WrittenPassword::all_in(&expired)["ann"].has_previous());
    let twice = text.clone() + &line("ann", "new", 1);
    for (text, warnings) in [(&twice[..], 0), (&expired, 0), (&text[..text.len() - 9], 1)] {
        let file = Passwords::parse(text).unwrap();
        assert!(file.proofs_of("ann").verify(b"new") && !file.proofs_of("ann").verify(b"old"), "{text}");
        assert_eq!(file.warnings().len(), warnings);
    }
}

/// Whether client and server accept each other's proofs, and if so, whether the password is the previous one.
fn scram_login(policy: &Policy, password: &str) -> Option<bool> {
    let sign = |key: &[u8], data: &str| hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), data.as_bytes());
    let exchange = exchange(policy, b"n,,n=ann,r=abc").unwrap();
    let [nonce, salt, iterations] = exchange.challenge().split(',').collect::<Vec<_>>()[..] else { panic!() };
    let (salt, iterations, mut salted) = (STANDARD.decode(&salt[2..]).unwrap(), iterations[2..].parse(), [0; 32]);
    pbkdf2::derive(pbkdf2::PBKDF2_HMAC_SHA256, iterations.unwrap(), &salt, password.as_bytes(), &mut salted);
    let said = format!("n=ann,r=abc,{},c=biws,{nonce}", exchange.challenge());
    let key = sign(&salted, "Client Key");
    let signature = sign(digest::digest(&digest::SHA256, key.as_ref()).as_ref(), &said);
    let proof: Vec<u8> = key.as_ref().iter().zip(signature.as_ref()).map(|(key, signed)| key ^ signed).collect();
    let (last, previous) = exchange.judge(format!("c=biws,{nonce},p={}", STANDARD.encode(proof)).as_bytes()).ok()?;
    assert_eq!(last, format!("v={}", STANDARD.encode(sign(sign(&salted, "Server Key").as_ref(), &said))));
    Some(previous.is_some())
}

#[test]
fn scram_takes_both_passwords() {
    let scram = format!("ann:{}\n", ScramVerifier::of(b"old", b"salt"));
    for before in [line("ann", "old", 1) + &scram, scram] {
        let file = Arc::new(Passwords::parse(&rotated(&before, 1, 600)).unwrap());
        assert!(file.proofs_of("ann").verify(b"old"));
        let policy = Policy { passwords: Some(file), ..Policy::default() };
        let verdicts = ["new", "old", "wrong"].map(|password| scram_login(&policy, password));
        assert_eq!(verdicts, [Some(false), Some(true), None]);
    }
}

#[test]
fn a_login_by_hash_or_by_scram_lasts_through_a_rotation_and_no_longer() {
    let scram = ScramVerifier::of(b"old", b"salt");
    let policy =
        |text: &str| Policy { passwords: Some(Arc::new(Passwords::parse(text).unwrap())), ..Policy::default() };
    for text in [format!("{}ann:{scram}\n", line("ann", "old", 1)), format!("ann:{scram}\n")] {
        let rotating = rotated(&text, 1, 600);
        let policies =
            [&text, &text, &rotating, &rotating, &without_previous(&rotating, |_| true).0].map(|one| policy(one));
        for hash in [policies[0].passwords.as_ref().unwrap().id_of("ann"), Some(HashId::of_scram(&scram))] {
            let mut access = Access::new(None);
            access.log_in(policies[0].confirm(Login::of_password("ann".into(), hash)).unwrap(), 0);
            let follow = |pair: &[Policy]| {
                let has_end = access.follow_password(&pair[0], &pair[1], 0);
                (has_end, pair[1].lacks_proof(&access.login()))
            };
            let seen = Vec::from_iter(policies.windows(2).map(follow));
            assert_eq!(seen, [(false, false), (true, false), (true, false), (true, true)]);
        }
    }
}
