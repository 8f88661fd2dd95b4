//! `ctl user import`. The file of dynamic security is tested beside its protocol.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::process::Stdio;

use super::*;

fn import(broker: &Broker, content: impl AsRef<[u8]>, flags: &str) -> Result<String, String> {
    fs::write(broker.path("in"), content).unwrap();
    run(broker, format!("user import FOLDER/in {flags}").trim_end())
}

#[test]
#[ignore = "e2e/test processes"]
fn sheets_are_read_as_people_save_them_and_each_error_has_its_line() {
    let (broker, address) = start(tempfile::tempdir().unwrap(), ON);
    let clean = format!("name,password_hash,roles,description\nmüller,{HASH},device,\"a, \"\"b\"\"\"\n");
    assert_eq!(import(&broker, clean, "").unwrap(), "1 user created, 0 replaced, 0 existed already");
    let saved = format!(
        "\u{feff}Pumps;;;\r\n\r\n#;User Name; Role ;Description;Password Hash;;\r\n1; müller ;device;\"a, \"\"b\"\"\";{HASH};;\r\n;;;\r\n"
    );
    let wide = Vec::from_iter(saved.replace(';', "\t").encode_utf16().flat_map(u16::to_le_bytes));
    for content in [saved.replace("\r\n", "\r").into_bytes(), saved.replace("Pumps;;;", "sep=;").into_bytes(), wide] {
        assert_eq!(import(&broker, content, "--replace").unwrap(), "0 users created, 0 replaced, 1 existed already");
    }
    assert!(admits(address, "müller", "secret"));

    import(&broker, "name,password,disabled\ntwice,secret,no\ntwice,secret,yes\n", "").unwrap_err();
    assert!(!admits(address, "twice", "secret"));
    run(&broker, "user delete twice").unwrap();

    let faulty = "name,password,roles,disabled,certificate\n007,\" p,w \",device\n007,again\n,nameless\n3.5E+14,imei\nb,,devise,,yes\n\
                  c,unsure,,maybe\nd\ne,com,ma,,,,x\noff,,,TRUE,x\n";
    let said = import(&broker, faulty, "").unwrap_err();
    for (line, words) in (3..).zip([
        "twice",
        "name is empty",
        "rounded",
        "no role \"devise\"",
        "true or false",
        "--generate",
        "more fields",
    ]) {
        assert!(
            said.lines().any(|note| note.contains(&format!("/in:{line}: ")) && note.contains(words)),
            "{line}: {said}"
        );
    }
    assert!(said.starts_with("2 users created") && said.contains("7 errors") && !said.contains("unsure"), "{said}");
    assert!(admits(address, "007", " p,w ") && run(&broker, "user list --disabled").unwrap().contains("off"));
    for (content, words) in [
        ("", "header"),
        ("a\nb\n", "the line `name`"),
        ("name\n", "no users"),
        ("name,enabled\na,no", "`disabled`"),
        ("{\n[", "line 2"),
    ] {
        assert!(import(&broker, content, "").unwrap_err().contains(words), "{content}");
    }
    let flags = "--ignore-column tested --generate FOLDER/out";
    for said in ["1 user created", "0 users created"] {
        assert!(import(&broker, "name,Tested\n=1+1,yes", flags).unwrap().starts_with(said));
    }
    let generated = fs::read_to_string(broker.path("out")).unwrap();
    assert!(admits(address, "=1+1", generated.strip_prefix("name,password\n\"'=1+1\",").unwrap().trim_end()));
}

#[test]
#[ignore = "e2e/test processes"]
fn the_users_of_mosquitto_and_emqx_keep_their_passwords() {
    let (broker, address) = start(tempfile::tempdir().unwrap(), ON);
    let said = import(&broker, format!("# user\r\nuser:{HASH}\r\nbob:letmein\r\n"), "--role device").unwrap_err();
    assert!(
        said.contains("/in:3: password_hash: the password is in clear text") && !said.contains("letmein"),
        "{said}"
    );
    assert!(may_publish(&mut connected(address, &login("", "user", "secret")), "of/user/a"));
    // SHA-256 of `abc`.
    let hash = "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad";
    let in_json = json!([{ "user_id": "json", "password_hash": hash, "salt": "c" }]).to_string();
    for (user, export) in
        [("a:b", format!("user_id,password_hash,salt,is_superuser\na:b,{hash},c,true")), ("json", in_json)]
    {
        assert!(import(&broker, &export, "").unwrap_err().contains("--algorithm"));
        import(&broker, &export, "--algorithm sha256 --salt-position suffix").unwrap();
        assert!(!may_publish(&mut connected(address, &login("", user, "ab")), "any"));
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn generated_passwords_outlive_an_interrupted_import_and_the_loss_of_its_node() {
    let mut cluster = start_three();
    let own = run(&cluster.brokers[0], "user create pump-0").unwrap();
    let [list, passwords] = ["list", "passwords"].map(|name| cluster.pki.path().join(name));
    fs::write(&list, "name\npump-0\npump-1\n").unwrap();
    let admins = Vec::from_iter(cluster.brokers.iter().map(|broker| broker.admin.to_string())).join(",");
    let mut command = std::process::Command::new(mqtt_test_support::broker::program());
    command
        .args(["ctl", "--admin", &admins, "user", "import", "--generate"])
        .args([&passwords, &list])
        .stdout(Stdio::null());
    assert!(command.status().unwrap().success());
    let first = fs::read_to_string(&passwords).unwrap();
    assert!(first.starts_with("name,password\npump-1,") && admits(cluster.addresses[1], "pump-0", &own), "{first}");

    fs::write(&list, "name\n".to_owned() + &String::from_iter((1..=12_000).map(|number| format!("pump-{number}\n"))))
        .unwrap();
    let asked = (0..3).min_by_key(|node| cluster.brokers[*node].admin).unwrap();
    let mut interrupted = command.spawn().unwrap();
    until_logged(&cluster.brokers[asked], &["\"pump-2\""]);
    interrupted.kill().and_then(|()| interrupted.wait()).unwrap();
    let mut repeated = command.spawn().unwrap();
    until_logged(&cluster.brokers[asked], &["\"pump-7500\""]);
    cluster.brokers.remove(asked).kill();
    assert!(repeated.wait().unwrap().success());
    let all = fs::read_to_string(&passwords).unwrap();
    assert!(all.starts_with(&first) && all.lines().count() == 12_001);
    assert_eq!(fs::metadata(&passwords).unwrap().permissions().mode() & 0o777, 0o600);
    for (user, password) in all.lines().skip(1).step_by(333).filter_map(|line| line.split_once(',')) {
        assert!(admits(cluster.addresses[(asked + 1) % 3], user, password), "{user}");
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn an_import_skips_deleted_users_unless_told_otherwise_also_after_a_restore() {
    let (old, _) = start(tempfile::tempdir().unwrap(), ON);
    let list =
        format!("name,password_hash,certificate\nkept,{HASH},\nrevoked,{HASH},\nagain,{HASH},\ncertified,,yes\n");
    import(&old, &list, "").unwrap();
    for words in ["user delete revoked", "user delete again", "user delete certified", "backup FOLDER/backup"] {
        run(&old, words).unwrap();
    }
    let (broker, address) = start(old.kill(), &format!("{ON}\nrestore_from: FOLDER/backup"));
    let counts = |flags: &str| {
        let said: Value = serde_json::from_str(&import(&broker, &list, &format!("-o json {flags}")).unwrap()).unwrap();
        ["created", "kept", "skipped"].map(|key| said[key].as_u64().unwrap())
    };
    assert_eq!(["", "--replace"].map(counts), [[0, 1, 3]; 2]);
    let (_, by_console) = broker.call("POST /api/v1/stored-user-file", &json!({ "text": list }).to_string());
    let (_, by_api) = broker.call("POST /api/v1/stored-users", r#"{"users": [{"name": "revoked"}]}"#);
    assert_eq!((&by_console["skipped"], &by_api["results"][0]["outcome"]), (&json!(3), &json!("skipped")));
    import(&broker, "name\nrevoked\n", "--generate FOLDER/out").unwrap();
    assert_eq!(fs::read_to_string(broker.path("out")).unwrap(), "name,password\n");
    assert!(!admits(address, "revoked", "secret"));

    assert!(admits(address, "again", &run(&broker, "user create again").unwrap()));
    assert_eq!(counts("--restore-deleted"), [2, 2, 0]);
    assert!(admits(address, "revoked", "secret") && !admits(address, "again", "secret"));
}
