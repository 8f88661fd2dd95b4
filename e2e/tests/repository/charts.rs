//! What `charts/` holds beside the templates: the kubectl plugin, against a stand-in for kubectl, and the examples.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::process::Command;

use mqtt_e2e::installation::root;
use serde_json::Value;

/// Lists `$PODS`. A pod named `dead` never answers, `refused` fails, `ill` answers that its command has failed, and the others print the arguments of the command.
const KUBECTL: &str = r#"#!/bin/sh
case " $* " in
*" get mqb "*) echo mqtt ;;
*" get pod "*) printf mqtt ;;
*" get pods "*) printf '%s\n' $PODS ;;
*" exec dead "*) exec sleep 60 ;;
*" exec refused "*) echo "no route to host" >&2 && exit 1 ;;
*" exec -i ill "*) echo "no majority" >&2 && exit 1 ;;
*) printf '[%s]' "$@" | sed 's/\[-c\].*config.yaml\]//' ;;
esac
"#;

/// The output of the plugin, or its errors. A pod is `NAME|DELETED|READY`.
fn plugin(pods: &str, arguments: &[&str]) -> Result<String, String> {
    let folder = tempfile::tempdir().unwrap();
    let kubectl = folder.path().join("kubectl");
    fs::write(&kubectl, KUBECTL).unwrap();
    fs::set_permissions(&kubectl, fs::Permissions::from_mode(0o755)).unwrap();
    let path = format!("{}:{}", folder.path().display(), std::env::var("PATH").unwrap());
    let mut command = Command::new(root().join("charts/kubectl-mqtt"));
    let output = command.args(arguments).env("PATH", path).env("PODS", pods).output().unwrap();
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim().to_owned();
    if output.status.success() { Ok(text(&output.stdout)) } else { Err(text(&output.stderr)) }
}

fn flags_of_kubectl_are_taken_anywhere() {
    let rows: [(&[&str], &str); 10] = [
        (&["-n", "a", "status"], "[-n][a][exec][-i][one][status]"),
        (&["status", "-n", "a"], "[-n][a][exec][-i][one][status]"),
        (&["status", "-na", "-ojson"], "[-n][a][exec][-i][one][status][-o=json]"),
        (
            &["why", "a b*", "--namespace=a", "--context", "c d"],
            "[--namespace][a][--context][c d][exec][-i][one][why][a b*]",
        ),
        (
            &["status", "--user", "u", "--insecure-skip-tls-verify"],
            "[--user][u][--insecure-skip-tls-verify][exec][-i][one][status]",
        ),
        (
            &["--user", "u", "-o", "json", "sub", "t", "--user", "m"],
            "[--user][u][exec][-i][one][-o=json][sub][t][--user=m]",
        ),
        (&["pub", "t", "--", "-n", ""], "[exec][-i][one][pub][t][--][-n][]"),
        (&["ban", "--user", "m", "-n", "a", "--yes"], "[-n][a][exec][-i][one][ban][--user=m][--yes]"),
        (&["retained", "a/#", "--delete", "--user", "u"], "[--user][u][exec][-i][one][retained][a/#][--delete]"),
        (&["status", "--pod", "two"], "[exec][-i][two][status]"),
    ];
    for (arguments, run) in rows {
        assert_eq!(plugin("one||True two||True", arguments).as_deref(), Ok(run), "{arguments:?}");
    }
    assert_eq!(plugin("one||True", &["status", "-n"]).unwrap_err(), "error: -n needs a value");
}

fn the_first_ready_pod_that_answers_is_asked() {
    for (pods, asked) in [
        ("dead||True refused||True three||True", "three"),
        ("one|deleted|True two||False three||True", "three"),
        ("one|deleted|True two||False", "two"),
    ] {
        assert_eq!(plugin(pods, &["status"]), Ok(format!("[exec][-i][{asked}][status]")), "{pods}");
    }
    let refused = plugin("refused||True two||True", &["status", "--pod", "refused"]).unwrap_err();
    assert!(refused.contains("no route to host") && refused.contains("no pod refused of mqtt answers"), "{refused}");
    assert_eq!(plugin("ill||False", &["status"]).unwrap_err(), "no majority");
    assert!(plugin("", &["status"]).unwrap_err().contains("no pod of mqtt runs"));
}

/// One test, since a program can't be run while another thread's child has inherited it open for writing.
#[test]
#[ignore = "e2e/test processes"]
fn the_plugin_reads_its_arguments_and_chooses_a_pod() {
    flags_of_kubectl_are_taken_anywhere();
    the_first_ready_pod_that_answers_is_asked();
}

#[test]
fn the_example_for_keda_scales_in_as_slowly_as_the_other_and_not_without_metrics() {
    let example = |name: &str| -> Value {
        serde_yaml::from_str(&fs::read_to_string(root().join("charts/mqtt-operator/examples").join(name)).unwrap())
            .unwrap()
    };
    let (keda, autoscaler) = (&example("keda.yaml")["spec"], &example("autoscaler.yaml")["spec"]);
    assert_eq!(keda["advanced"]["horizontalPodAutoscalerConfig"]["behavior"], autoscaler["behavior"]);
    assert_eq!(keda["triggers"][0]["metadata"]["ignoreNullValues"], "false");
}
