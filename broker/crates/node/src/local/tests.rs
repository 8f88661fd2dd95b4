use super::*;

fn cluster(folder: &Path, nodes: u16, port: u16) -> LocalArguments {
    LocalArguments { nodes, data_dir: folder.into(), port, ..LocalArguments::default() }
}

fn with_users(folder: &Path) -> LocalArguments {
    fs::write(folder.join("users"), "").unwrap();
    LocalArguments {
        password_file: Some(folder.join("users")),
        no_match: Some("allow".into()),
        ..cluster(folder, 3, 1883)
    }
}

#[test]
fn preparing_twice_keeps_certificates_and_founds_once() {
    let folder = tempfile::tempdir().unwrap();
    let data_dir = folder.path().join("it's \"quoted\"");
    let local = cluster(&data_dir, 3, 21_883);
    let (nodes, _) = prepare(&local).unwrap();
    assert_eq!(nodes.iter().map(|node| address(node).port()).collect::<Vec<_>>(), [21_883, 21_884, 21_885]);
    assert_eq!(crate::node::check_peer_certificate(&nodes[1].config).unwrap(), None);
    let authority = fs::read(data_dir.join("pki/ca.crt")).unwrap();
    fs::remove_file(data_dir.join("never-initialised")).unwrap();
    assert_eq!(prepare(&local).unwrap().1, [""; 0]);
    assert_eq!(fs::read(data_dir.join("pki/ca.crt")).unwrap(), authority);
    assert!(!data_dir.join("never-initialised").exists(), "a founded cluster must not be founded again");
}

#[test]
fn flags_that_cannot_work_are_named() {
    let folder = tempfile::tempdir().unwrap();
    let error = |cluster: LocalArguments| format!("{:#}", prepare(&cluster).unwrap_err());
    assert!(error(cluster(folder.path(), 0, 1883)).contains("--nodes 0"));
    assert!(error(cluster(folder.path(), 3, 65_000)).contains("--port 65000"));
    let valid = || cluster(folder.path(), 3, 1883);
    for port in [0, 1881, 1885, 2883, 3884, 65_534] {
        let error = error(LocalArguments { websocket_port: Some(port), ..valid() });
        assert!(error.contains(&format!("--websocket-port {port}")), "{error}");
    }
    let missing = Some(folder.path().join("missing"));
    assert!(error(LocalArguments { password_file: missing.clone(), ..valid() }).contains("--password-file"));
    assert!(error(LocalArguments { acl_file: missing, ..valid() }).contains("--acl-file"));
}

#[test]
fn users_need_rules_and_rules_with_the_client_id_need_their_flag() {
    let folder = tempfile::tempdir().unwrap();
    let local = LocalArguments { no_match: None, ..with_users(folder.path()) };
    let error = |local: &LocalArguments| format!("{:#}", prepare(local).unwrap_err());
    assert!(error(&local).contains("--no-match allow"));
    fs::write(folder.path().join("acl"), "pattern of/%c").unwrap();
    let local = LocalArguments { acl_file: Some(folder.path().join("acl")), ..local };
    assert!(error(&local).contains("--client-ids prefix"));
    prepare(&LocalArguments { client_ids: Some("prefix".into()), ..local }).unwrap();
}

#[test]
fn a_file_that_nobody_edited_follows_the_flags() {
    let folder = tempfile::tempdir().unwrap();
    prepare(&cluster(folder.path(), 2, 4000)).unwrap();
    let (nodes, notes) = prepare(&with_users(folder.path())).unwrap();
    assert_eq!(notes, [""; 0]);
    assert!(fs::read_to_string(&nodes[1].file).unwrap().contains("password_file"));

    let (nodes, notes) = prepare(&cluster(folder.path(), 3, 7000)).unwrap();
    assert!(fs::read_to_string(&nodes[1].file).unwrap().contains("mqtt://127.0.0.1:7001"));
    assert!(notes[1].contains("node-1 now accepts clients without a password"), "{notes:?}");
}

#[test]
fn an_edited_file_is_never_overwritten() {
    let folder = tempfile::tempdir().unwrap();
    let local = cluster(folder.path(), 2, 4000);
    let file = prepare(&local).unwrap().0.remove(1).file;
    let written = fs::read_to_string(&file).unwrap();
    for edited in [
        format!("{written}auth: {{ password_file: /users }}\n"),
        format!("{written}# a comment\n"),
        format!("# a comment\n{written}"),
        format!("{written}no: such key\n"),
        written.replace(":4001", ":4444"),
        written.replace("/node-1\"", "/other\""),
        String::new(),
    ] {
        fs::write(&file, &edited).unwrap();
        let (_, notes) = prepare(&local).unwrap();
        assert_eq!(fs::read_to_string(&file).unwrap(), edited);
        assert!(notes.len() == 1 && notes[0].contains("node-1.yaml") && notes[0].contains("edited"), "{notes:?}");
    }
}

#[test]
fn flags_that_an_edit_keeps_from_applying_are_named() {
    let folder = tempfile::tempdir().unwrap();
    let (nodes, _) = prepare(&cluster(folder.path(), 3, 1883)).unwrap();
    let [first, last] = [0, 2].map(|index| fs::read_to_string(&nodes[index].file).unwrap());
    fs::write(&nodes[2].file, format!("{last}# edited\n")).unwrap();
    let error = prepare(&with_users(folder.path())).unwrap_err().to_string();
    assert!(error.contains("--password-file cannot apply") && error.contains("node-2.yaml"), "{error}");
    assert_eq!(fs::read_to_string(&nodes[0].file).unwrap(), first, "a refused run changes nothing");

    let users = folder.path().join("users");
    fs::write(&nodes[2].file, format!("{last}auth: {{ password_file: {} }}\n", users.display())).unwrap();
    prepare(&with_users(folder.path())).expect("the edit says what the flag says");

    let (nodes, notes) = prepare(&cluster(folder.path(), 4, 7000)).unwrap();
    assert!(notes.iter().any(|note| note.contains("--port and --nodes cannot apply")), "{notes:?}");
    assert_eq!(nodes.iter().map(|node| address(node).port()).collect::<Vec<_>>(), [7000, 7001, 1885, 7003]);
}

#[test]
fn the_line_to_try_crosses_the_cluster_unless_clients_must_log_in() {
    let folder = tempfile::tempdir().unwrap();
    let line = trial(&prepare(&cluster(folder.path(), 3, 1883)).unwrap().0).unwrap();
    assert!(line.contains("mosquitto_pub -h 127.0.0.1 -p 1883 "), "{line}");
    assert!(line.contains("mosquitto_sub -h 127.0.0.1 -p 1885 "), "{line}");
    assert_eq!(trial(&prepare(&with_users(folder.path())).unwrap().0), None);
}
