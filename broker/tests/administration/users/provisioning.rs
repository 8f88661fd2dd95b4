//! A service with a token of its own, over TLS.

use std::fs;

use mqtt_test_support::authority::Authority;

use super::*;

#[test]
#[ignore = "e2e/test processes"]
fn a_provisioner_manages_only_the_users_of_its_roles_over_tls_until_its_token_is_replaced() {
    let (folder, tls) = (tempfile::tempdir().unwrap(), free_address());
    Authority::new(folder.path(), "ca").sign("api", &["127.0.0.1"]);
    for (file, token) in [("root", "of-root"), ("factory", "of-factory\r\n"), ("copy", "of-factory")] {
        fs::write(folder.path().join(file), token).unwrap();
    }
    let config = format!(
        "{ON}\nadmin: {{ token_file: FOLDER/root, tls: {{ listen: '{tls}', cert_file: FOLDER/api.crt, key_file: FOLDER/api.key }}, \
         provisioners: [{{ name: factory, token_file: FOLDER/factory, roles: [device, 'line-*'] }}] }}"
    );
    let (broker, address) = start(folder, &config);
    for role in ["device-admin", "line-1"] {
        ctl(&broker, &["role", "set", role, "allow all #"]).unwrap();
    }
    let boss = run(&broker, "user create boss --role device --role device-admin").unwrap();
    let service = |words: &str| {
        run(&broker, &format!("--admin https://{tls} --admin-ca-file FOLDER/ca.crt --token-file FOLDER/copy {words}"))
    };
    assert!(admits(address, "pump", &service("user create pump --role device --role line-1").unwrap()));
    until_logged(&broker, &[r#"["pump"]"#, "provisioner factory"]);
    fs::write(broker.path("boss"), format!("boss:{HASH}")).unwrap();
    for words in [
        "create new --role device-admin",
        "create new",
        "set pump --role device-admin",
        "set boss --role device",
        "rotate boss",
        "disable boss",
        "delete boss",
        "show boss",
        "import FOLDER/boss --role device --replace",
    ] {
        assert!(service(&format!("user {words}")).unwrap_err().contains("none but device, line-*"), "{words}");
    }
    for words in ["role delete device", "role list", "clients", "publish a b"] {
        assert!(service(words).unwrap_err().contains("may only manage stored users"), "{words}");
    }
    assert_eq!(names(&serde_json::from_str(&service("user list -o json").unwrap()).unwrap()), ["pump"]);
    assert!(admits(address, "boss", &boss));
    service("user delete pump").unwrap();

    let renewed = Authority::new(broker.folder.path(), "ca");
    assert!(service("user list").unwrap_err().contains("--admin-ca-file"));
    renewed.sign("api", &["127.0.0.1"]);
    broker.until("the new certificate is served", || service("user list").is_ok());
    fs::write(broker.path("factory"), "another").unwrap();
    broker.until("the old token has ended", || service("user list").is_err_and(|error| error.contains("is wrong")));
}

#[test]
#[ignore = "e2e/test processes"]
fn a_provisioner_creates_no_name_that_another_source_may_have() {
    let certificates = format!(
        "{{ url: 'mqtts://{}', tls: {{ certificates: [{{ cert_file: FOLDER/api.crt, key_file: FOLDER/api.key }}], \
         client_ca_file: FOLDER/ca.crt, user_from: cn }} }}",
        free_address()
    );
    let tokens = "jwt: [{ any_issuer: true, any_audience: true, secret_file: FOLDER/root }], no_match: deny";
    let server = format!("http: {{ url: 'http://{}/login' }}", free_address());
    for (listener, auth) in [(&*certificates, ""), ("", tokens), ("", &*server)] {
        let folder = tempfile::tempdir().unwrap();
        Authority::new(folder.path(), "ca").sign("api", &["127.0.0.1"]);
        let provisioners =
            [("narrow", ", name_prefixes: [pump-, 'valve-*']"), ("any", ", name_prefixes: ['*']"), ("old", "")];
        let provisioners = provisioners.map(|(name, prefixes)| {
            fs::write(folder.path().join(name), name).unwrap();
            format!("{{ name: {name}, token_file: FOLDER/{name}, roles: [device]{prefixes} }}")
        });
        fs::write(folder.path().join("root"), "r".repeat(64)).unwrap();
        let config = format!(
            "listeners: [{{ url: 'mqtt://{}' }}, {listener}]\nauth: {{ stored_users: true, {auth} }}\n\
             admin: {{ token_file: FOLDER/root, provisioners: [{}] }}",
            free_address(),
            provisioners.join(", ")
        );
        let broker = Broker::start(folder, &config);
        ctl(&broker, &DEVICE_ROLE).unwrap();
        let service = |name: &str, words: &str| run(&broker, &format!("--token-file FOLDER/{name} user {words}"));
        for (name, user) in [("narrow", "pump-1"), ("narrow", "valve-1"), ("any", "billing")] {
            service(name, &format!("create {user} --role device")).unwrap();
        }
        for words in
            ["create other --role device", "rotate billing", "disable billing", "delete billing", "delete other"]
        {
            assert!(service("narrow", words).unwrap_err().contains("outside the name_prefixes"), "{words}");
        }
        let listed = service("narrow", "list -o json").unwrap();
        assert_eq!(names(&serde_json::from_str(&listed).unwrap()), ["pump-1", "valve-1"]);
        assert!(
            service("old", "create pump-2 --role device").unwrap_err().contains("set its name_prefixes"),
            "{config}"
        );
        service("old", "delete pump-1").expect("it still revokes its users");
    }
}
