//! Step one: reads the current state. Objects come from caches that the watches fill, the state of the cluster comes
//! from the brokers.
//!
//! The caches only contain objects with the operator's label. Reading them needs no request, so a resource at rest
//! causes no load. Deliberately absent: any interpretation.

mod fallback;
mod secret_folders;
mod since;
mod traffic;
mod warnings;

use std::{collections::BTreeMap, net::IpAddr, sync::Arc};

use futures_util::future::{join_all, join3};
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::{
    apps::v1::StatefulSet,
    core::v1::{ConfigMap, PersistentVolumeClaim, Pod, Secret, Service, ServiceAccount},
    networking::v1::NetworkPolicy,
    policy::v1::PodDisruptionBudget,
};
use kube::{
    Api, Client, Resource, ResourceExt,
    api::ListParams,
    runtime::reflector::{ObjectRef, Store},
};
use mqtt_admin_api::cluster::Cluster;
use mqtt_admin_api::node::StorageState;
use mqtt_admin_api::settings::Report;

use crate::{
    backups::advice::Newest,
    broker::{
        cluster_record::ClusterRecord,
        names::{BROKER_LABEL, Names, USER_FILES_MAX, broker_of},
        peer_pki::{Kept, admin_token, authorities, certified_names, not_after},
        pod_life::condition,
        resize::Resize,
        validate::{Invalid, ValidBroker, check_acl},
    },
    broker_client::{AdminAccess, BrokerClient, BrokerError, Node},
    controller::Child,
    kubernetes::{certificate::Certificate, kind::Kind, pod_monitor::PodMonitor, verdict::Verdict, watched::Watched},
    resources::{Listener, MqttBridge, MqttBroker, MqttQueue, MqttUser, URL_KEY},
    users::{ServerCertificate, TokenIssuer},
};

pub(crate) use self::{
    fallback::Fallback,
    since::{Memory, Since},
    traffic::Traffic,
    warnings::{last_warning, look_for_warnings, pull_error, waits_for_containers},
};

/// The caches of one controller.
#[derive(Clone)]
pub(crate) struct Caches {
    /// StatefulSets with our label.
    pub stateful_sets: Store<StatefulSet>,
    /// Services with our label.
    pub services: Store<Service>,
    /// ConfigMaps with our label.
    pub config_maps: Store<ConfigMap>,
    /// Secrets with our label.
    pub secrets: Store<Secret>,
    /// PodDisruptionBudgets with our label.
    pub disruption_budgets: Store<PodDisruptionBudget>,
    /// NetworkPolicies with our label.
    pub network_policies: Store<NetworkPolicy>,
    /// ServiceAccounts with our label.
    pub service_accounts: Store<ServiceAccount>,
    /// PodMonitors with our label.
    pub pod_monitors: Store<PodMonitor>,
    /// Whether Kubernetes knows PodMonitors.
    pub pod_monitor_kind: Kind,
    /// Certificates with our label.
    pub certificates: Store<Certificate>,
    /// Whether Kubernetes knows Certificates.
    pub certificate_kind: Kind,
    /// All users.
    pub mqtt_users: Watched<MqttUser>,
    /// All message queues.
    pub mqtt_queues: Watched<MqttQueue>,
    /// The same of bridges.
    pub mqtt_bridges: Watched<MqttBridge>,
    /// Pods with our label.
    pub pods: Store<Pod>,
    /// Volume claims with our label.
    pub claims: Store<PersistentVolumeClaim>,
}

/// The current state of one resource's objects.
#[derive(Clone, Debug)]
pub(crate) struct Observed {
    pub stateful_set: Option<Arc<StatefulSet>>,
    pub peers_service: Option<Arc<Service>>,
    /// The Services for clients, by name; also those of listeners that are gone.
    pub client_services: BTreeMap<String, Arc<Service>>,
    pub config_map: Option<Arc<ConfigMap>>,
    /// The Secret with the CA of the brokers.
    pub peer_ca: Option<Arc<Secret>>,
    /// The Secret with the keys for connections between brokers.
    pub peer_keys: Option<Arc<Secret>>,
    /// The Secret with their certificates.
    pub peer_tls: Option<Arc<Secret>>,
    /// The Secret with the token of the admin API.
    pub admin_token: Option<Arc<Secret>>,
    /// The Secret with the record of the cluster.
    pub cluster_record: Option<Arc<Secret>>,
    /// The Secret with a user for clients.
    pub user: Option<Arc<Secret>>,
    /// The Secrets with the files of all users that the operator makes, in their order, up to the last one that is there.
    pub users: Vec<Option<Arc<Secret>>>,
    /// Who signs the tokens of ServiceAccounts, if the broker accepts them; or why that is not known.
    pub token_issuer: Result<TokenIssuer, String>,
    /// The certificates that clients see, by the name of their Secret.
    pub server_certificates: BTreeMap<String, ServerCertificate>,
    /// When the certificates that clients see expire, by the name of their Secret.
    pub certificates: BTreeMap<String, Timestamp>,
    pub disruption_budget: Option<Arc<PodDisruptionBudget>>,
    pub surplus_budget: Option<Arc<PodDisruptionBudget>>,
    pub network_policy: Option<Arc<NetworkPolicy>>,
    pub service_account: Option<Arc<ServiceAccount>>,
    /// The pods, with their ordinals.
    pub pods: Vec<(i32, Arc<Pod>)>,
    /// Ordinals of pods that still end after their StatefulSet was deleted; see [`look_for_ending_pods`].
    pub taken: Vec<i32>,
    /// The URL of the database that keeps the state, if there is one and its Secret has it.
    pub database_url: Option<String>,
    /// When this was read.
    pub at: Timestamp,
    /// The volume claims, with their ordinals.
    pub claims: Vec<(i32, Arc<PersistentVolumeClaim>)>,
    /// What became of the requests for more space that this reconcile has made.
    pub resizes: Vec<Resize>,
    pub pod_monitor: Option<Arc<PodMonitor>>,
    /// Whether Kubernetes knows PodMonitors now.
    pub knows_pod_monitors: bool,
    /// The Certificates of listeners, by name; also those of listeners that are gone.
    pub issued: BTreeMap<String, Arc<Certificate>>,
    /// Whether Kubernetes knows Certificates now.
    pub knows_certificates: bool,
    /// Problems with Secrets that the resource names; see [`look_for_named_secrets`].
    pub missing_secrets: Vec<String>,
    /// The resource versions of those Secrets, by name.
    pub secret_versions: BTreeMap<String, String>,
    /// The Secrets of the last good template; looked for only while new pods fail.
    pub fallback: Fallback,
    /// The result of the last reload of each ready broker, by pod name.
    pub reloads: BTreeMap<String, Report>,
    /// The state of each running broker, by pod name.
    pub nodes: BTreeMap<String, Node>,
    /// Why each of the other running brokers could not be asked for it, by pod name.
    pub unanswered: BTreeMap<String, String>,
    /// During a roll, whom the brokers serve and refuse; or why that is not known.
    pub traffic: Result<Traffic, String>,
    /// What Kubernetes says of pods that are not made or not started, by the pod's name; see [`look_for_warnings`].
    pub warnings: BTreeMap<String, String>,
    /// Since when what usually passes has been so.
    pub since: Since,
    /// Another release that looked after the resource, if nobody can say whether it still does.
    pub other_release: Option<String>,
    /// Whether brokers still have to read of a user.
    pub users_wait: bool,
    /// What there is to say of a restore; see `backups::restore`.
    pub restore: Option<Verdict>,
    /// The newest verified backup; looked for only after a loss and during a restore.
    pub newest_backup: Newest,
    /// The cluster, or in words why it can't be asked. Brokers that are not ready may say what was true long ago; what has to be
    /// true now is in [`Observed::known_cluster`].
    pub cluster: Result<Cluster, String>,
}

impl Observed {
    /// The record of the cluster, if its Secret has one.
    pub(crate) fn record(&self) -> Option<ClusterRecord> {
        self.cluster_record.as_deref().and_then(ClusterRecord::read)
    }

    /// The credentials in the Secrets, as far as they can still be used.
    pub(crate) fn credentials(&self, names: &Names) -> Kept {
        let Observed { peer_ca, peer_keys, peer_tls, admin_token, user, .. } = self;
        Kept::read(names, peer_ca.as_ref(), peer_keys.as_ref(), peer_tls.as_ref(), admin_token.as_ref(), user.as_ref())
    }

    /// The access to the brokers' admin API, if its Secret has a token.
    pub(crate) fn access(&self) -> Option<AdminAccess> {
        Some(self.access_with(&admin_token(self.admin_token.as_ref()?)?))
    }

    /// The same with a token that may have yet to be stored.
    pub(crate) fn access_with(&self, token: &str) -> AdminAccess {
        AdminAccess::new(
            token,
            self.peer_tls.iter().chain(&self.peer_ca).filter_map(authorities).collect(),
            self.pods.iter().filter_map(|(_, pod)| Some((address(pod)?, pod.name_any()))).collect(),
        )
    }

    /// Where the broker of a pod is reached.
    pub(crate) fn broker(&self, pod: &str) -> Option<IpAddr> {
        self.pods.iter().find(|(_, one)| one.name_any() == pod).and_then(|(_, pod)| address(pod))
    }

    /// The cluster as a ready broker that has contact with a majority described it just now, or why nobody knows.
    pub(crate) fn known_cluster(&self) -> Result<&Cluster, &str> {
        match &self.cluster {
            Ok(cluster) if cluster.by_majority && cluster.initialised => Ok(cluster),
            Ok(_) => Err("no broker that answers has contact with a majority of the cluster"),
            Err(reason) => Err(reason),
        }
    }

    /// The brokers whose writes wait for their database or volume. They stay ready, and the others may still take them for in sync.
    pub(crate) fn blocked_brokers(&self) -> impl Iterator<Item = (&String, &Node)> {
        self.nodes.iter().filter(|(_, node)| node.storage.state == StorageState::Short)
    }

    /// The brokers that are ready and could not be asked, each with the error.
    pub(crate) fn silent_brokers(&self) -> impl Iterator<Item = (&String, &String)> {
        let ready = self.ready_brokers();
        self.unanswered.iter().filter(move |(pod, _)| ready.contains_key(*pod))
    }

    /// The members that have lost their data, if they are a majority and the others wait for them in vain.
    pub(crate) fn lost_majority(&self) -> Option<Vec<&str>> {
        let cluster = self.cluster.as_ref().ok().filter(|cluster| cluster.initialised && !cluster.by_majority)?;
        let members = cluster.members.iter().map(|member| member.name.as_str());
        let is_empty = |name: &&str| self.nodes.get(*name).is_some_and(|node| node.empty == Some(true));
        let empty: Vec<&str> = members.filter(is_empty).collect();
        (2 * empty.len() > cluster.members.len()).then_some(empty)
    }

    /// Ordinals of the pods that the StatefulSet is to have, but has not.
    pub(crate) fn missing_pods(&self) -> Vec<i32> {
        let set = self.stateful_set.as_ref().and_then(|set| set.spec.as_ref());
        self.missing_pods_of(set.and_then(|spec| spec.replicas).unwrap_or(0))
    }

    /// The same for a StatefulSet with so many replicas.
    pub(crate) fn missing_pods_of(&self, replicas: i32) -> Vec<i32> {
        (0..replicas).filter(|ordinal| self.pods.iter().all(|(present, _)| present != ordinal)).collect()
    }

    /// The addresses of the ready brokers, by pod name.
    pub(crate) fn ready_brokers(&self) -> BTreeMap<String, IpAddr> {
        let ready = self.pods.iter().filter(|(_, pod)| is_ready(pod));
        ready.filter_map(|(_, pod)| Some((pod.name_any(), address(pod)?))).collect()
    }

    /// A ready broker that has just answered, so that a dead one delays nothing, and the access to it.
    pub(crate) fn serving_broker(&self) -> Option<(IpAddr, AdminAccess)> {
        let serves = |pod: &String| self.nodes.get(pod).is_some_and(|node| node.not_ready.is_empty());
        self.ready_brokers().into_iter().find_map(|(pod, address)| serves(&pod).then_some(address)).zip(self.access())
    }

    /// The addresses of the brokers, ready ones first.
    pub(crate) fn brokers(&self) -> Vec<IpAddr> {
        let (ready, unready): (Vec<_>, Vec<_>) = self.pods.iter().partition(|(_, pod)| is_ready(pod));
        ready.into_iter().chain(unready).filter_map(|(_, pod)| address(pod)).collect()
    }
}

/// Reads everything that belongs to a resource.
pub(crate) async fn observe(broker: &MqttBroker, caches: &Caches, client: &BrokerClient) -> Observed {
    let names = Names { broker: broker.name_any(), namespace: broker.namespace().unwrap_or_default() };
    let knows_pod_monitors = caches.pod_monitor_kind.is_known();
    let mut observed = Observed {
        stateful_set: cached(&caches.stateful_sets, &names, &names.stateful_set()),
        peers_service: cached(&caches.services, &names, &names.peers_service()),
        client_services: client_services(&caches.services, &names),
        config_map: cached(&caches.config_maps, &names, &names.config_map()),
        peer_ca: cached(&caches.secrets, &names, &names.peer_ca_secret()),
        peer_keys: cached(&caches.secrets, &names, &names.peer_keys_secret()),
        peer_tls: cached(&caches.secrets, &names, &names.peer_tls_secret()),
        admin_token: cached(&caches.secrets, &names, &names.admin_token_secret()),
        cluster_record: cached(&caches.secrets, &names, &names.cluster_secret()),
        user: cached(&caches.secrets, &names, &names.user_secret()),
        users: user_files(&caches.secrets, &names),
        token_issuer: Err("nobody has asked".to_owned()),
        server_certificates: BTreeMap::new(),
        certificates: BTreeMap::new(),
        disruption_budget: cached(&caches.disruption_budgets, &names, &names.disruption_budget()),
        surplus_budget: cached(&caches.disruption_budgets, &names, &names.surplus_budget()),
        network_policy: cached(&caches.network_policies, &names, &names.network_policy()),
        service_account: cached(&caches.service_accounts, &names, &names.service_account()),
        pods: of_instance(&caches.pods, &names, |pod| names.ordinal(pod)),
        taken: Vec::new(),
        database_url: None,
        at: Timestamp::UNIX_EPOCH,
        claims: of_instance(&caches.claims, &names, |claim| names.claim_ordinal(claim)),
        resizes: Vec::new(),
        pod_monitor: cached(&caches.pod_monitors, &names, &names.pod_monitor()).filter(|_| knows_pod_monitors),
        knows_pod_monitors,
        issued: issued(&caches.certificates, &names),
        knows_certificates: caches.certificate_kind.is_known(),
        missing_secrets: Vec::new(),
        secret_versions: BTreeMap::new(),
        fallback: Fallback::default(),
        reloads: BTreeMap::new(),
        nodes: BTreeMap::new(),
        unanswered: BTreeMap::new(),
        traffic: Err("nobody has asked".to_owned()),
        warnings: BTreeMap::new(),
        since: Since::default(),
        users_wait: false,
        restore: None,
        newest_backup: Ok(None),
        other_release: None,
        cluster: Err("no broker is running".to_owned()),
    };
    if let Some(access) = observed.access() {
        let pods = own_pods(broker, &observed);
        (observed.cluster, (observed.reloads, _), (observed.nodes, observed.unanswered)) = join3(
            cluster(&pods, client, &access),
            each(&pods, is_ready, |address| client.last_reload(address, &access)),
            each(&pods, |_| true, |address| client.node(address, &access)),
        )
        .await;
        observed.traffic = traffic::during_a_roll(&observed, client).await;
    }
    observed
}

/// Whether any pod of a resource is ready now.
pub(crate) fn has_ready_pod(names: &Names, caches: &Caches) -> bool {
    of_instance(&caches.pods, names, |pod| names.ordinal(pod)).iter().any(|(_, pod)| is_ready(pod))
}

/// The pods that may be believed: those of a resource that was deleted under the same name may still run.
fn own_pods(broker: &MqttBroker, observed: &Observed) -> Vec<Arc<Pod>> {
    let set =
        observed.stateful_set.as_deref().filter(|set| controller(*set).is_none_or(|uid| Some(uid) == broker.uid()));
    let set = set.and_then(|set| set.uid());
    let pods = observed.pods.iter().map(|(_, pod)| pod);
    pods.filter(|pod| controller(&***pod).is_none_or(|uid| Some(uid) == set)).cloned().collect()
}

/// How long a pod may end after its time before nobody waits for it any more: its node may be lost.
const END_PATIENCE: SignedDuration = SignedDuration::from_secs(30);

/// Finds the pods of a StatefulSet that was deleted. Its successor can't have pods of the same names before they have ended.
pub(crate) async fn look_for_ending_pods(
    observed: &mut Observed,
    names: &Names,
    client: &Client,
    now: Timestamp,
) -> Result<(), kube::Error> {
    if observed.stateful_set.is_none() {
        // While the cache lags, the pods of the present one must not be taken for those of one before.
        let api: Api<StatefulSet> = Api::namespaced(client.clone(), &names.namespace);
        observed.stateful_set = api.get_opt(&names.stateful_set()).await?.map(Arc::new);
    }
    if observed.stateful_set.is_none() {
        // Nor pods that wait for a new one for those that end with the one before, nor a broker with a volume for a new one.
        observed.pods = present_pods(names, client).await?;
        observed.claims = present_claims(names, client).await?;
        // The record has what the new one takes over from the one before.
        let secrets: Api<Secret> = Api::namespaced(client.clone(), &names.namespace);
        observed.cluster_record = secrets.get_opt(&names.cluster_secret()).await?.map(Arc::new);
    }
    let set = observed.stateful_set.as_ref().and_then(|set| set.uid());
    let is_of_another = |pod: &Pod| controller(pod).is_some_and(|uid| Some(uid) != set);
    let ends = |pod: &Pod| match &pod.metadata.deletion_timestamp {
        Some(deadline) => now.duration_since(deadline.0) < END_PATIENCE,
        // The garbage collector has yet to come to it.
        None => true,
    };
    let ending = observed.pods.iter().filter(|(_, pod)| is_of_another(pod) && ends(pod));
    observed.taken = ending.map(|(ordinal, _)| *ordinal).collect();
    Ok(())
}

/// The uid of what controls an object.
fn controller(object: &impl Resource) -> Option<String> {
    let mut owners = object.meta().owner_references.iter().flatten();
    owners.find(|owner| owner.controller == Some(true)).map(|owner| owner.uid.clone())
}

/// Reads Secrets that are missing in the cache directly. An outdated cache must not cause new certificates, since brokers
/// with certificates of different CAs would refuse each other, nor a new password, which no client knows.
pub(crate) async fn look_for_secrets(
    observed: &mut Observed,
    broker: &ValidBroker,
    client: &Client,
) -> Result<(), kube::Error> {
    let names = &broker.names;
    let api: Api<Secret> = Api::namespaced(client.clone(), &names.namespace);
    let makes_users = broker.spec.auth.makes_users();
    for (secret, name, is_needed) in [
        (&mut observed.peer_ca, names.peer_ca_secret(), true),
        (&mut observed.peer_keys, names.peer_keys_secret(), true),
        (&mut observed.peer_tls, names.peer_tls_secret(), true),
        (&mut observed.admin_token, names.admin_token_secret(), true),
        (&mut observed.cluster_record, names.cluster_secret(), true),
        (&mut observed.user, names.user_secret(), makes_users),
    ] {
        if secret.is_none() && is_needed {
            *secret = api.get_opt(&name).await?.map(Arc::new);
        }
    }
    Ok(())
}

fn issued(certificates: &Store<Certificate>, names: &Names) -> BTreeMap<String, Arc<Certificate>> {
    let is_ours = |one: &Arc<Certificate>| {
        one.namespace().as_deref() == Some(names.namespace.as_str())
            && one.labels().get(BROKER_LABEL) == Some(&names.broker)
            // Those of users are theirs, also where a restore has removed the owner.
            && !one.spec.is_for_client()
            && one.owner_references().iter().all(|owner| owner.kind != MqttUser::kind(&()))
    };
    certificates.state().into_iter().filter(is_ours).map(|one| (one.name_any(), one)).collect()
}

fn user_files(secrets: &Store<Secret>, names: &Names) -> Vec<Option<Arc<Secret>>> {
    let mut files: Vec<_> =
        (0..USER_FILES_MAX).map(|index| cached(secrets, names, &names.users_secret(index))).collect();
    let used = files.iter().rposition(Option::is_some).map_or(0, |last| last + 1);
    files.truncate(used);
    files
}

fn client_services(services: &Store<Service>, names: &Names) -> BTreeMap<String, Arc<Service>> {
    let is_for_clients = |service: &Arc<Service>| {
        service.namespace().as_deref() == Some(names.namespace.as_str())
            && service.labels().get(BROKER_LABEL) == Some(&names.broker)
            && service.name_any() != names.peers_service()
    };
    services.state().into_iter().filter(is_for_clients).map(|service| (service.name_any(), service)).collect()
}

/// The volume claims of a broker by ordinal, past the cache: for what can't be taken back.
pub(crate) async fn present_claims(
    names: &Names,
    client: &Client,
) -> Result<Vec<(i32, Arc<PersistentVolumeClaim>)>, kube::Error> {
    present(names, client, |claim| names.claim_ordinal(claim)).await
}

/// The pods of a broker by ordinal, past the cache.
pub(crate) async fn present_pods(names: &Names, client: &Client) -> Result<Vec<(i32, Arc<Pod>)>, kube::Error> {
    present(names, client, |pod| names.ordinal(pod)).await
}

async fn present<K: Child>(
    names: &Names,
    client: &Client,
    ordinal: impl Fn(&str) -> Option<i32>,
) -> Result<Vec<(i32, Arc<K>)>, kube::Error> {
    let api: Api<K> = Api::namespaced(client.clone(), &names.namespace);
    let found = api.list(&ListParams::default().labels(&format!("{BROKER_LABEL}={}", names.broker))).await?;
    let of = |object: &K| ordinal(&object.name_any());
    let mut objects: Vec<_> = found.into_iter().filter_map(|object| Some((of(&object)?, Arc::new(object)))).collect();
    objects.sort_by_key(|(ordinal, _)| *ordinal);
    Ok(objects)
}

/// Reads the Secrets that the resource names. They have no label of the operator, so no cache contains them and no watch reports them.
/// The result says whether brokers would start with the access control list among them.
pub(crate) async fn look_for_named_secrets(
    observed: &mut Observed,
    broker: &ValidBroker,
    client: &Client,
) -> Result<Result<(), Invalid>, kube::Error> {
    let api: Api<Secret> = Api::namespaced(client.clone(), &broker.names.namespace);
    let mut verdict = Ok(());
    for (name, keys) in broker.spec.named_secrets() {
        let Some(found) = api.get_opt(&name).await? else {
            observed.missing_secrets.push(missing(broker, &name, observed.knows_certificates));
            continue;
        };
        observed.secret_versions.insert(name.clone(), found.resource_version().unwrap_or_default());
        let data = found.data.unwrap_or_default();
        for key in keys.iter().filter(|key| !data.contains_key(*key)) {
            observed.missing_secrets.push(lacks_key(&name, key));
        }
        if let Some((secret, key)) = broker.spec.database().map(|(database, _)| database.url_secret.or(URL_KEY))
            && secret == name
        {
            observed.database_url = data.get(key).and_then(|url| String::from_utf8(url.0.clone()).ok());
        }
        let acl =
            broker.spec.auth.acls.as_ref().filter(|acls| acls.secret_name == name).and_then(|acls| data.get(&acls.key));
        verdict = acl.map_or(verdict, |acl| check_acl(&broker.spec.auth, &String::from_utf8_lossy(&acl.0)));
        let certificate = data.get("tls.crt").filter(|_| keys.contains("tls.crt"));
        let certificate = certificate.and_then(|pem| std::str::from_utf8(&pem.0).ok());
        if let Some(pem) = certificate {
            let certificate = ServerCertificate { dns_names: certified_names(pem), ca: data.get("ca.crt").cloned() };
            observed.server_certificates.insert(name.clone(), certificate);
        }
        observed.certificates.extend(certificate.and_then(not_after).map(|end| (name, end)));
    }
    fallback::look_for(observed, &api).await?;
    secret_folders::look_for(observed, broker, &api).await.map(|()| verdict)
}

fn lacks_key(secret: &str, key: &str) -> String {
    format!("Secret {secret} has no key {key}: add it, brokers need it")
}

/// Says of a Secret that it is missing, and who has to make it.
fn missing(broker: &ValidBroker, secret: &str, knows_certificates: bool) -> String {
    let is_issued = |listener: &&Listener| {
        listener.tls.as_ref().is_some_and(|tls| tls.secret_name == secret && tls.issuer_ref.is_some())
    };
    match broker.spec.listeners.iter().find(is_issued) {
        None => format!("Secret {secret} is missing: make it, the resource names it"),
        Some(listener) if knows_certificates => {
            let certificate = broker.names.listener_certificate(listener);
            format!(
                "Secret {secret} is missing until cert-manager has made it: `kubectl describe certificate {certificate}` says what it waits for"
            )
        }
        Some(listener) => format!(
            "Secret {secret} is missing, and cert-manager is not installed: install it, or remove tls.issuerRef of the listener {}",
            listener.name
        ),
    }
}

/// Asks the ready brokers for the state of the cluster, and the others only if none of them answers: a broker without a
/// majority knows less.
async fn cluster(pods: &[Arc<Pod>], client: &BrokerClient, access: &AdminAccess) -> Result<Cluster, String> {
    let (ready, unready): (Vec<_>, Vec<_>) = pods.iter().partition(|pod| is_ready(pod));
    let addresses = |pods: Vec<&Arc<Pod>>| pods.into_iter().filter_map(|pod| address(pod)).collect::<Vec<_>>();
    let (ready, unready) = (addresses(ready), addresses(unready));
    match client.get_cluster(&ready, access).await {
        Ok(cluster) => Ok(cluster),
        Err(error) if unready.is_empty() => Err(error.to_string()),
        Err(_) => {
            let cluster = client.get_cluster(&unready, access).await.map_err(|error| error.to_string())?;
            Ok(Cluster { by_majority: false, ..cluster })
        }
    }
}

/// The answers of all brokers that give one, and the errors of the others, by pod name.
async fn each<T, F>(
    pods: &[Arc<Pod>],
    asked: impl Fn(&Pod) -> bool,
    ask: impl Fn(IpAddr) -> F,
) -> (BTreeMap<String, T>, BTreeMap<String, String>)
where
    F: Future<Output = Result<T, BrokerError>>,
{
    let pods = pods.iter().filter(|pod| asked(pod));
    let (names, questions): (Vec<String>, Vec<F>) =
        pods.filter_map(|pod| Some((pod.name_any(), ask(address(pod)?)))).unzip();
    let (mut answers, mut errors) = (BTreeMap::new(), BTreeMap::new());
    for (name, answer) in names.into_iter().zip(join_all(questions).await) {
        match answer {
            Ok(answer) => drop(answers.insert(name, answer)),
            Err(error) => drop(errors.insert(name, error.to_string())),
        }
    }
    (answers, errors)
}

/// Whether a pod is ready and not being deleted.
pub(crate) fn is_ready(pod: &Pod) -> bool {
    pod.metadata.deletion_timestamp.is_none() && condition(pod, "Ready").is_some_and(|ready| ready.status == "True")
}

fn address(pod: &Pod) -> Option<IpAddr> {
    let status = pod.status.as_ref()?;
    if status.phase.as_deref() != Some("Running") {
        return None;
    }
    status.pod_ip.as_ref()?.parse().ok()
}

fn cached<K: Child>(store: &Store<K>, names: &Names, name: &str) -> Option<Arc<K>> {
    store.get(&ObjectRef::new(name).within(&names.namespace))
}

fn of_instance<K: Child>(store: &Store<K>, names: &Names, ordinal: impl Fn(&str) -> Option<i32>) -> Vec<(i32, Arc<K>)> {
    let mut found: Vec<(i32, Arc<K>)> = store
        .state()
        .into_iter()
        .filter(|object| object.namespace().as_deref() == Some(names.namespace.as_str()))
        .filter(|object| broker_of(object.labels()) == Some(&names.broker))
        .filter_map(|object| Some((ordinal(&object.name_any())?, object)))
        .collect();
    found.sort_by_key(|(ordinal, _)| *ordinal);
    found
}
