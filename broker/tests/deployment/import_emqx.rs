//! `mqtt-broker ctl import emqx`. The hashes were made with Python's hashlib and with libxcrypt, in the way of EMQX's `emqx_passwd`.

use std::fs;

use mqtt_auth::Passwords;
use serde_json::json;

use crate::deployment::imported::{noted, run, users};

/// SHA-256 of `secretsalt`.
const HASH: &str = "f84fa2149dbb62ed4e0cf1f550d2949b33a6513d3a7707e08502511c79ccb0ee";
const SUFFIX: &str = "--algorithm sha256 --salt-position suffix";

fn import(text: &str, words: &str) -> (bool, String, String) {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("users"), text.replace("HASH", HASH)).unwrap();
    fs::write(folder.path().join("acl"), "pattern read of/%u").unwrap();
    run(folder.path(), format!("emqx users {words}").trim_end())
}

#[test]
#[ignore = "e2e/test processes"]
fn users_keep_their_passwords_whatever_the_algorithm() {
    let hashed = [
        ("sha256 --salt-position prefix", "bede90386d450cea8b77b822f8887065e4e5abf132c2f9dccfcc7fbd4cba5e35", "salt"),
        ("sha256 --salt-position suffix", "F84FA2149DBB62ED4E0CF1F550D2949B33A6513D3A7707E08502511C79CCB0EE", "salt"),
        ("sha256 --salt-position disable", "2bb80d537b1da3e38bd30361aa855686bde0eacd7162fef6a25fe97bf527a25b", "salt"),
        ("sha256", "2bb80d537b1da3e38bd30361aa855686bde0eacd7162fef6a25fe97bf527a25b", ""),
        ("sha --salt-position prefix", "da00ec2e6ff9ed4d342b24a16e262c82f3c8b10b", "salt"),
        (
            "sha512 --salt-position suffix",
            "138f75cab47d01d0a813badb38f612dc46604ae669544eb9003f71928d3cb3a7e5a0d7ac63f6697bdccc56f2e2c784b616241227df5122436f847a2634ef6e2f",
            "salt",
        ),
        ("bcrypt", "$2a$04$abcdefghijklmnopqrstuu2r9OfJnfCsdneAXAGHnS4UpFFP8WIrW", ""),
        (
            "pbkdf2 --mac-fun sha --iterations 4096",
            "65a149fdd5c88e27408309fb69ee3db05f858fcbdbd8110595aee2fca3d62c1e",
            "salt",
        ),
        ("plain --salt-position suffix", "secretsalt", "salt"),
    ];
    let hashed = hashed.map(|(words, hash, salt)| {
        (format!("user_id,password_hash,salt\nann,{hash},{salt}"), format!("--algorithm {words}"))
    });
    let others = [
        ("user_id,password,is_superuser\nann,secret,false", ""),
        (r#"[{"user_id": "ann", "password_hash": "HASH", "salt": "salt", "is_superuser": false}]"#, SUFFIX),
        (
            r#"{"version": "4.4", "auth_mnesia": [{"login": "ann", "type": "username", "password": "AP86CmMxMjFmMmFjNzQ3NTQwNzFkMzRjNjQ5NWUxZjFjYTRmMzdhYmYwYTc5YTgxN2E4ODg5ZWZmNjhjYzVmYmIyZjk="}]}"#,
            "--algorithm sha256",
        ),
    ];
    for (text, words) in hashed.into_iter().chain(others.map(|(text, words)| (text.to_owned(), words.to_owned()))) {
        let (is_done, yaml, notes) = import(&text, &words);
        assert!(is_done, "{words}: {notes}");
        let ann = Passwords::parse(&format!("ann:{}\n", users(&yaml)["ann"].1)).unwrap().proofs_of("ann");
        assert!(ann.verify(b"secret") && !ann.verify(b"secretsalt"), "{words}");
    }
    let (_, file, _) = import("user_id,password_hash,salt\nann,HASH,salt", &format!("{SUFFIX} --as-password-file"));
    assert!(Passwords::parse(&file).unwrap().proofs_of("ann").verify(b"secret"));
}

#[test]
#[ignore = "e2e/test processes"]
fn superusers_and_all_who_are_left_out_are_named() {
    let text = "user_id,password_hash,salt,is_superuser,namespace\nann,HASH,salt,false,\nroot,HASH,salt,true,\nbob,HASH,salt,maybe,\n\
                ann,HASH,salt,true,\na:b,HASH,salt,false,\ncat,hunter2,salt,false,\ndan,,,false,\neve,HASH,salt,true,site\n\
                8.6E+14,HASH,salt,false,\nfay,HASH\nhunter2,gus,HASH,salt,false,,x\n";
    let (is_done, yaml, notes) = import(text, SUFFIX);
    assert!(!is_done && notes.contains("lack 8 of the lines") && !notes.contains("hunter2"), "{notes}");
    assert_eq!(users(&yaml)["ann"].0["allow"], json!(null), "EMQX's rules may have allowed nothing");
    let (is_done, yaml, notes) = import(text, &format!("{SUFFIX} --allow-partial --acl-file acl"));
    let lines: Vec<String> = (3..=12).map(|line| format!("users:{line}")).chain(["acl:1".to_owned()]).collect();
    assert!(is_done && noted(&notes, &yaml) == lines, "{notes}");
    let first_rules: Vec<_> =
        users(&yaml).into_iter().map(|(name, (spec, _))| json!([name, spec["allow"][0]["topic"]])).collect();
    assert_eq!(json!(first_rules), json!([["ann", "of/ann"], ["bob", "of/bob"], ["root", "#"]]));

    let text = r#"[{"user_id": 7, "password_hash": "HASH", "salt": "salt"}, {"user_id": "ann"}]"#;
    let (is_done, yaml, notes) = import(text, SUFFIX);
    assert!(!is_done && notes.contains("users, user 2: left out") && users(&yaml).contains_key("7"), "{notes}");
}

#[test]
#[ignore = "e2e/test processes"]
fn a_file_is_read_however_it_was_saved() {
    let clean = "user_id,password_hash,salt,is_superuser\nann,HASH,salt,false\nroot,HASH,salt,true\n";
    let expected = users(&import(clean, SUFFIX).1);
    assert_eq!(expected.len(), 2);
    for text in [
        format!("\u{feff}{}", clean.replace('\n', "\r\n")),
        format!("sep=;\nOur devices;;\n\n{};;;\n", clean.replace(',', ";").replace("true", "TRUE")),
        clean.replace(',', "\t").replace("user_id", "User ID").replace('\n', "\r"),
        format!("\"{}\"", clean.trim_end().replace(',', "\", \"").replace('\n', "\"\n\"")),
        "salt,note,password_hash,is_superuser,user_id\nsalt,\"a,\nb\",HASH,0,ann\nsalt,,HASH,1,root".to_owned(),
    ] {
        let (is_done, yaml, notes) = import(&text, SUFFIX);
        assert!(is_done && users(&yaml) == expected, "{text:?}: {notes}");
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn a_wrong_file_or_a_missing_flag_gives_nothing() {
    let one = "user_id,password_hash,salt\nann,HASH,salt\n";
    let many = format!("user_id,password\n{}", "a,\n".repeat(10_001));
    let costly = "user_id,password_hash\nann,$2a$13$abcdefghijklmnopqrstuu2r9OfJnfCsdneAXAGHnS4UpFFP8WIrW";
    for (text, words, why) in [
        (one, "", "give --algorithm"),
        (one, "--algorithm sha256", "give --salt-position"),
        (one, "--algorithm pbkdf2", "--mac-fun and --iterations"),
        (one, "--algorithm sha512 --salt-position prefix", "not one of sha512"),
        (one, "--algorithm md5 --salt-position prefix", "MD5 is not supported"),
        (costly, "--algorithm bcrypt", "costlier"),
        ("ann,HASH,salt\n", SUFFIX, "no header"),
        ("user_id,is_superuser\nann,true\n", SUFFIX, "no column password_hash"),
        ("user_id,password,password\n", SUFFIX, "two columns"),
        ("[{\"user_id\": ", SUFFIX, "line 1"),
        (&many, "", "--as-password-file"),
    ] {
        let (is_done, yaml, said) = import(text, words);
        assert!(!is_done && yaml.is_empty() && said.contains(why) && !said.contains(HASH), "{words}: {said}");
    }
    assert!(import(costly, "--algorithm bcrypt --as-password-file").0);
}
