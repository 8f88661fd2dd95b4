//! A broker that is configured by environment variables, as in a container.

use mqtt_test_support::broker::free_address;

use crate::deployment::shell::Shell;

/// The command of the image, before the arguments of `docker run`.
fn image() -> String {
    let dockerfile = include_str!("../../../Dockerfile.broker");
    assert!(!dockerfile.contains("\nCMD "), "arguments would replace it");
    format!("{} mqtt-broker", dockerfile.lines().find_map(|line| line.strip_prefix("ENV ")).unwrap())
}

fn check_in_image() -> String {
    format!("{} --check-config", image())
}

#[test]
#[ignore = "e2e/test processes"]
fn the_image_keeps_its_listener_beside_flags_and_its_commands_need_no_users() {
    let (mut shell, image, admin) = (Shell::new(), image(), free_address());
    shell.fails(
        &format!("{image} --data-dir data"),
        "0.0.0.0:1883: there are no users, so no client could connect: set MQTT_BROKER_USER",
    );
    shell.run(&format!("echo secret | {image} passwd users ann"));
    let [first, second] = [free_address(), free_address()];
    shell.start(&format!("{image} --listen 'mqtt://{first}, mqtt://{second},' --admin {admin}"));
    shell.until(&format!("{image} ctl --admin {admin} status"));
    shell.run(&format!("{image} ctl pub --url mqtt://{second} a b"));
}

#[test]
#[ignore = "e2e/test processes"]
fn the_listener_of_the_image_gives_way_to_a_variable_and_to_a_file() {
    let (shell, check) = (Shell::new(), check_in_image());
    shell.fails(&check, "0.0.0.0:1883");
    shell.fails(&format!("MQTT_BROKER_LISTEN=mqtts://0.0.0.0:8883 {check}"), "give a certificate");
    let without_tls = format!("MQTT_BROKER_ALLOW_ANONYMOUS=1 MQTT_BROKER_TLS_CERT=a MQTT_BROKER_TLS_KEY=b {check}");
    assert!(shell.run(&without_tls).contains("names no TLS listener"));
    shell.run(r#"echo 'listeners: [{url: "mqtts://0.0.0.0:8883"}]' >tls.yaml; echo 'node: {name: a}' >none.yaml"#);
    shell.fails(&format!("MQTT_BROKER_CONFIG=tls.yaml {check}"), "give a certificate");
    shell.fails(&format!("MQTT_BROKER_CONFIG=none.yaml {check}"), "0.0.0.0:1883");
}

#[test]
#[ignore = "e2e/test processes"]
fn a_switch_takes_the_usual_spellings() {
    let (shell, check) = (Shell::new(), check_in_image());
    for (value, is_on) in [("1", true), ("Yes", true), ("TRUE", true), ("0", false), ("off", false), ("maybe", false)] {
        assert_eq!(shell.attempt(&format!("MQTT_BROKER_ALLOW_ANONYMOUS={value} {check}")).is_ok(), is_on, "{value}");
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn a_mistyped_variable_gets_a_warning_and_those_of_kubernetes_get_none() {
    let injected = "MQTT_BROKER_SERVICE_HOST=10.0.0.1 MQTT_BROKER_SERVICE_PORT_MQTT=1883 MQTT_BROKER_PORT=tcp://10.0.0.1:1883 \
                    MQTT_BROKER_PORT_1883_TCP_ADDR=10.0.0.1 MQTT_BROKER_ADMIN_PORT=tcp://10.0.0.2:8080 MQTT_BROKER_WORKERS=1";
    let said = Shell::new().run(&format!("{injected} MQTT_BROKER_DATADIR=secret mqtt-broker --check-config 2>&1"));
    let warning = r#""MQTT_BROKER_DATADIR" is unknown, and is ignored; the nearest known one is MQTT_BROKER_DATA_DIR"#;
    assert!(said.contains(warning) && said.matches("is unknown").count() == 1 && !said.contains("secret"), "{said}");
    for (typed, meant) in
        [("USERNAME", "USER"), ("PASS", "PASSWORD"), ("ADMIN_TOKN", "ADMIN_TOKEN"), ("LISTNE", "LISTEN")]
    {
        let said = Shell::new().run(&format!("MQTT_BROKER_{typed}=x mqtt-broker --check-config"));
        assert!(said.contains(&format!("nearest known one is MQTT_BROKER_{meant}\n")), "{said}");
    }
    let said = Shell::new().run("MQTT_BROKER_PORT=1883 MQTT_BROKER_COLOUR=x mqtt-broker --check-config");
    assert!(said.contains("one is MQTT_BROKER_LISTEN, as in mqtt://") && said.contains("--help` lists"), "{said}");
}

#[test]
#[ignore = "e2e/test processes"]
fn variables_alone_give_a_user_and_a_console_behind_a_token() {
    let (mut shell, mqtt, admin) = (Shell::new(), free_address(), free_address());
    let credentials = "MQTT_BROKER_USER=alice MQTT_BROKER_PASSWORD='se cret' MQTT_BROKER_ADMIN_TOKEN=t0ken";
    shell.start(&format!("{credentials} MQTT_BROKER_LISTEN=mqtt://{mqtt} MQTT_BROKER_ADMIN={admin} mqtt-broker"));
    let publish = format!("mosquitto_pub -p {} -q 1 -t a -m b", mqtt.port());
    shell.until(&format!("{publish} -u alice -P 'se cret'"));
    shell.fails(&publish, "not authorised");
    shell.fails(&format!("{publish} -u alice -P secret"), "Connection Refused");
    let ctl = format!("mqtt-broker ctl --admin {admin}");
    shell.fails(&format!("{ctl} status"), "MQTT_BROKER_ADMIN_TOKEN");
    shell.fails(&format!("MQTT_BROKER_ADMIN_TOKEN=other {ctl} status"), "is wrong");
    let reloaded = shell.run(&format!("curl -fsS -X POST -H 'Authorization: Bearer t0ken' {admin}/api/v1/reload"));
    shell.run(&format!("MQTT_BROKER_ADMIN_TOKEN=t0ken {ctl} status; {publish} -u alice -P 'se cret'"));
    let log = shell.read("log");
    assert!(log.contains(&format!("the console is at http://{admin}/")), "{log}");
    assert!(!["se cret", "t0ken", "is unknown", "ERROR"].iter().any(|word| log.contains(word)), "{reloaded}\n{log}");
}

#[test]
#[ignore = "e2e/test processes"]
fn credentials_that_are_invalid_or_contradict_a_setting_stop_the_start() {
    let (shell, check) = (Shell::new(), "mqtt-broker --check-config");
    shell.fails(&format!("MQTT_BROKER_USER=a:b MQTT_BROKER_PASSWORD=c {check}"), "MQTT_BROKER_USER");
    shell.fails(&format!("MQTT_BROKER_USER=a MQTT_BROKER_PASSWORD=b {check} --password-file users"), "contradicts");
    let with_token = format!("MQTT_BROKER_ADMIN_TOKEN=t {check}");
    shell.fails(&format!("{with_token} --admin 127.0.0.1:1 --admin-allow-anonymous"), "contradicts");
    shell.fails(&format!("MQTT_BROKER_ADMIN_TOKEN=töken {check} --admin 127.0.0.1:1"), "is not ASCII");
    assert!(shell.run(&with_token).contains("there is no admin server"));
}

#[test]
#[ignore = "e2e/test processes"]
fn half_of_a_user_is_ignored_with_a_warning_and_opens_nothing() {
    for variable in ["MQTT_BROKER_USER", "MQTT_BROKER_PASSWORD"] {
        let (mut shell, mqtt) = (Shell::new(), free_address());
        shell.fails(&format!("{variable}=alice {}", check_in_image()), "there are no users");
        shell.run("echo secret | mqtt-broker passwd users bob");
        shell.start(&format!(
            "{variable}=alice mqtt-broker --password-file users --no-match allow --listen mqtt://{mqtt}"
        ));
        let publish = format!("mosquitto_pub -p {} -q 1 -t a -m b", mqtt.port());
        shell.until(&format!("{publish} -u bob -P secret"));
        let log = shell.read("log");
        assert!(log.contains(&format!("{variable} is ignored, because")) && !log.contains("alice"), "{log}");
        for credentials in ["", "-u alice", "-u alice -P alice"] {
            shell.fails(&format!("{publish} {credentials}"), "Connection Refused");
        }
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn the_tokens_of_the_variable_and_of_the_file_both_work() {
    let (mut shell, mqtt, admin) = (Shell::new(), free_address(), free_address());
    shell.run(&format!("echo first >token; echo 'admin: {{listen: {admin}, token_file: token}}' >broker.yaml"));
    shell.start(&format!("MQTT_BROKER_ADMIN_TOKEN=variable mqtt-broker --config broker.yaml --listen mqtt://{mqtt}"));
    shell.until("mqtt-broker ctl --config broker.yaml status");
    shell.run("MQTT_BROKER_ADMIN_TOKEN=unrelated mqtt-broker ctl --config broker.yaml status");
    let reload = |token| {
        shell.run(&format!(
            "curl -s -o answer -w '%{{http_code}}' -X POST -H 'Authorization: Bearer {token}' {admin}/api/v1/reload"
        ))
    };
    let tokens = ["variable", "first", "second", ""];
    assert_eq!(tokens.map(reload), ["200", "200", "401", "401"]);
    shell.run("echo second >token");
    assert_eq!(tokens.map(reload), ["200", "401", "200", "401"]);
    shell.run(&format!("echo 'admin: {{listen: {admin}}}' >broker.yaml"));
    assert_eq!(tokens.map(reload), ["200", "401", "401", "401"]);
}

#[test]
#[ignore = "e2e/test processes"]
fn secrets_lose_their_line_break_and_come_from_files() {
    let of_variables = r"MQTT_BROKER_USER=$'ann\n' MQTT_BROKER_PASSWORD=$'se cret \r\n' MQTT_BROKER_ADMIN_TOKEN=$'t0ken\n' \
                         MQTT_BROKER_STORAGE_URL=$'file:data\n' MQTT_PASSWORD=$'se cret \n'";
    let of_files = "MQTT_BROKER_USER_FILE=user MQTT_BROKER_USER_PASSWORD_FILE=password MQTT_BROKER_ADMIN_TOKEN_FILE=token \
                    MQTT_BROKER_STORAGE_URL_FILE=url MQTT_PASSWORD_FILE=password";
    for variables in [of_variables, of_files] {
        let (mut shell, mqtt, admin) = (Shell::new(), free_address(), free_address());
        shell.run(
            r"echo ann >user; printf '\xef\xbb\xbfse cret \r\n' >password; echo t0ken >token; echo file:data >url",
        );
        let program = format!(
            "-u MQTT_PASSWORD {variables} MQTT_BROKER_LISTEN=mqtt://{mqtt} MQTT_BROKER_ADMIN={admin} mqtt-broker"
        );
        shell.start(&program);
        shell.until(&format!("mosquitto_pub -p {} -q 1 -t a -m b -u ann -P 'se cret '", mqtt.port()));
        shell.run(&format!("env {program} ctl pub --user ann a b; env {program} ctl support-bundle bundle"));
        let ask = |token: &str| format!("curl -fsS -X POST -H 'Authorization: Bearer {token}' {admin}/api/v1/reload");
        shell.run(&ask("t0ken"));
        assert!(shell.path("data").is_dir());
        let said = shell.read("log") + &shell.run("cat bundle");
        assert!(!["se cret", "t0ken", "is unknown", "ERROR"].iter().any(|word| said.contains(word)), "{said}");
        if variables == of_files {
            shell.run("echo second >token");
            shell.until(&ask("second"));
            shell.fails(&ask("t0ken"), "401");
        }
    }
}

#[test]
#[ignore = "e2e/test processes"]
fn a_password_keeps_its_line_break_on_request() {
    let (mut shell, mqtt) = (Shell::new(), free_address());
    let variables = r"MQTT_BROKER_USER=ann MQTT_BROKER_PASSWORD=$'secret\n' MQTT_BROKER_PASSWORD_VERBATIM=1";
    shell.start(&format!("{variables} MQTT_BROKER_LISTEN=mqtt://{mqtt} mqtt-broker"));
    let publish = format!("mosquitto_pub -p {} -q 1 -t a -m b -u ann -P", mqtt.port());
    shell.until(&format!(r"{publish} $'secret\n'"));
    shell.fails(&format!("{publish} secret"), "Refused");
    assert!(!shell.read("log").contains("is unknown"));
}

#[test]
#[ignore = "e2e/test processes"]
fn a_secret_in_the_wrong_place_gets_advice_and_is_not_shown() {
    let (shell, check) = (Shell::new(), "mqtt-broker --check-config --admin 127.0.0.1:1");
    shell.run("echo s3cret >plain; echo s3cret:s3cret >colon; echo '#s3cret' >comment; echo >blank");
    let advice = "MQTT_BROKER_USER_PASSWORD_FILE, a file with only the password";
    for (variables, words) in [
        ("MQTT_BROKER_PASSWORD_FILE=plain", advice),
        ("MQTT_BROKER_USER=ann MQTT_BROKER_PASSWORD_FILE=plain", advice),
        ("MQTT_BROKER_USER=ann MQTT_BROKER_PASSWORD_FILE=colon", advice),
        ("MQTT_BROKER_USER=ann MQTT_BROKER_PASSWORD_FILE=comment", advice),
        ("MQTT_BROKER_USER=ann MQTT_BROKER_PASSWORD_FILE=s3cret", advice),
        ("MQTT_BROKER_USER=ann MQTT_BROKER_USER_PASSWORD_FILE=s3cret", "MQTT_BROKER_USER_PASSWORD_FILE: cannot read"),
        ("MQTT_BROKER_USER=ann MQTT_BROKER_USER_PASSWORD_FILE=blank", "blank is empty"),
        ("MQTT_BROKER_USER=ann MQTT_BROKER_PASSWORD=$'\\n'", "MQTT_BROKER_PASSWORD: is blank"),
        ("MQTT_BROKER_ADMIN_TOKEN_FILE=/missing", "MQTT_BROKER_ADMIN_TOKEN_FILE: cannot read /missing"),
        ("MQTT_BROKER_STORAGE_URL_FILE=redis://:s3cret@host", "MQTT_BROKER_STORAGE_URL_FILE): cannot read"),
    ] {
        let said = shell.attempt(&format!("{variables} {check}")).expect_err(variables);
        assert!(said.contains(words) && !said.contains("s3cret"), "{variables}\n{said}");
    }
    let said = shell.run(&format!("MQTT_BROKER_ADMIN_TOKEN=t MQTT_BROKER_ADMIN_TOKEN_FILE=/missing {check}"));
    assert!(said.contains("MQTT_BROKER_ADMIN_TOKEN_FILE is ignored, because MQTT_BROKER_ADMIN_TOKEN is set"), "{said}");
}
