//! etcd and kube-apiserver on loopback, without nodes or controllers, and the programs that talk to them.

use std::{
    fs::{self, File},
    io::Write as _,
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    time::{Duration, Instant},
};

use mqtt_test_support::{broker::free_address, releases::Release};
use serde_json::{Value, json};

const DEADLINE: Duration = Duration::from_secs(120);
/// The ServiceAccount of a release that is installed as the manual says.
const OPERATOR_USER: &str = "system:serviceaccount:mqtt-operator:mqtt-operator";

/// A running API server. Its programs and its folder are removed when it is dropped.
pub(crate) struct Server {
    folder: PathBuf,
    /// `PATH` with the components that `e2e/kube/build` has made.
    path: String,
    children: Vec<Child>,
}

impl Server {
    pub(crate) fn start(name: &str) -> Self {
        let folder = std::env::temp_dir().join(format!("mqtt-api-server-{}-{name}", std::process::id()));
        fs::create_dir_all(&folder).unwrap();
        let mut server = Self { folder, path: std::env::var("PATH").unwrap(), children: Vec::new() };
        server.path = server.run(". e2e/kube/lib/settings.sh; printf %s \"$PATH\"");
        assert!(
            server.try_run("command -v kube-apiserver", "").is_ok(),
            "kube-apiserver is missing: run e2e/kube/build"
        );

        let [clients, peers, api] = [(); 3].map(|()| free_address());
        let cluster =
            json!({"server": format!("https://{api}"), "certificate-authority": "certificates/apiserver.crt"});
        for (file, token) in [("kubeconfig", "test"), ("operator-kubeconfig", "operator")] {
            let kubeconfig = json!({
                "apiVersion": "v1", "kind": "Config", "current-context": "test",
                "clusters": [{"name": "test", "cluster": cluster}],
                "users": [{"name": "test", "user": {"token": token}}],
                "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}],
            });
            fs::write(server.folder.join(file), kubeconfig.to_string()).unwrap();
        }
        let tokens = format!("test,admin,1,system:masters\noperator,{OPERATOR_USER},2,system:serviceaccounts\n");
        fs::write(server.folder.join("tokens"), tokens).unwrap();
        let key = rcgen::KeyPair::generate().unwrap();
        fs::write(server.folder.join("key"), key.serialize_pem()).unwrap();
        fs::write(server.folder.join("public-key"), key.public_key_pem()).unwrap();
        let etcd = format!(
            "etcd --name test --data-dir etcd --listen-client-urls http://{clients} --advertise-client-urls http://{clients} \
             --listen-peer-urls http://{peers} --initial-advertise-peer-urls http://{peers} --initial-cluster test=http://{peers}"
        );
        server.spawn("etcd", &etcd);
        let api_server = format!(
            "kube-apiserver --etcd-servers http://{clients} --bind-address 127.0.0.1 --advertise-address 127.0.0.1 --secure-port {} \
             --endpoint-reconciler-type none --cert-dir certificates --token-auth-file tokens --authorization-mode RBAC \
             --enable-admission-plugins OwnerReferencesPermissionEnforcement \
             --service-cluster-ip-range 10.96.0.0/16 --service-account-issuer https://kubernetes.default.svc \
             --service-account-key-file public-key --service-account-signing-key-file key",
            api.port()
        );
        server.spawn("kube-apiserver", &api_server);
        // Without the certificate, kubectl has nothing to connect with.
        server.until("the API server is ready", || server.try_run("kubectl get --raw /readyz", "").map(drop));
        server
    }

    /// Starts this build's operator, with the rights of the installed chart, or of this checkout's if none is installed.
    pub(crate) fn start_operator(&mut self) {
        self.run(
            "kubectl get role/mqtt-operator-lease -n mqtt-operator && exit
             kubectl get namespace/mqtt-operator || kubectl create namespace mqtt-operator
             helm template mqtt-operator charts/mqtt-operator -n mqtt-operator --show-only templates/rbac.yaml | kubectl apply -f -",
        );
        let program = env!("CARGO_BIN_EXE_mqtt-operator");
        self.spawn(
            "operator",
            &format!(
                "env KUBECONFIG=operator-kubeconfig '{program}' --namespace mqtt-operator --listen 127.0.0.1:0 --log-format text"
            ),
        );
    }

    /// Starts the controller that fills the roles view, edit and admin.
    pub(crate) fn aggregate_roles(&mut self) {
        let flags =
            "--kubeconfig kubeconfig --controllers clusterrole-aggregation --leader-elect=false --secure-port 0";
        self.spawn("kube-controller-manager", &format!("kube-controller-manager {flags}"));
    }

    /// Unpacks a release from the repository's history, and returns its folder.
    pub(crate) fn unpack(&self, release: &str) -> PathBuf {
        let folder = self.folder.join(release);
        fs::create_dir_all(&folder).unwrap();
        let commit = Release::named(release).commit;
        let archive = format!("git -C \"${{MQTT_HISTORY:-.}}\" archive {commit} charts operator/src");
        self.run(&format!("{archive} | tar -x -C '{}'", folder.display()));
        folder
    }

    /// Runs shell commands in the top folder of the checkout, and returns their output.
    #[track_caller]
    pub(crate) fn run(&self, script: &str) -> String {
        match self.try_run(script, "") {
            Ok(output) => output,
            Err(errors) => panic!("{script}\n{errors}"),
        }
    }

    /// The same with standard input; the error is what they wrote to standard error.
    pub(crate) fn try_run(&self, script: &str, input: &str) -> Result<String, String> {
        let mut command = self.shell(script);
        let piped = command.current_dir(root()).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = piped.spawn().unwrap();
        child.stdin.take().unwrap().write_all(input.as_bytes()).unwrap();
        let output = child.wait_with_output().unwrap();
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        if output.status.success() { Ok(text(&output.stdout)) } else { Err(text(&output.stderr)) }
    }

    /// `kubectl apply` of an object.
    pub(crate) fn apply(&self, flags: &str, object: &Value) -> Result<String, String> {
        self.try_run(&format!("kubectl apply {flags} -f -"), &object.to_string())
    }

    /// `kubectl get`.
    #[track_caller]
    pub(crate) fn get(&self, what: &str) -> Value {
        serde_json::from_str(&self.run(&format!("kubectl get {what} -o json"))).unwrap()
    }

    /// Waits until the check passes.
    #[track_caller]
    pub(crate) fn until(&self, what: &str, check: impl Fn() -> Result<(), String>) {
        let deadline = Instant::now() + DEADLINE;
        while let Err(last) = check() {
            if Instant::now() > deadline {
                let logs = self.run(&format!("tail -n 15 '{}'/*.log", self.folder.display()));
                panic!("{what}: not within {DEADLINE:?}; last seen: {last}\n{logs}");
            }
            std::thread::sleep(Duration::from_millis(250));
        }
    }

    fn spawn(&mut self, name: &str, command: &str) {
        let log = File::create(self.folder.join(format!("{name}.log"))).unwrap();
        let mut command = self.shell(&format!("exec {command}"));
        command.current_dir(&self.folder).stdin(Stdio::null()).stdout(log.try_clone().unwrap()).stderr(log);
        self.children.push(command.spawn().unwrap());
    }

    fn shell(&self, script: &str) -> Command {
        let mut command = Command::new("bash");
        command.args(["-euo", "pipefail", "-c", script]).env("PATH", &self.path);
        command.env("KUBECONFIG", self.folder.join("kubeconfig"));
        for variable in ["KUBECACHEDIR", "HELM_CACHE_HOME", "HELM_CONFIG_HOME"] {
            command.env(variable, self.folder.join("cache"));
        }
        command
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        for child in self.children.iter_mut().rev() {
            let _ = child.kill();
            let _ = child.wait();
        }
        let _ = fs::remove_dir_all(&self.folder);
    }
}

/// The top folder of the checkout.
pub(crate) fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}
