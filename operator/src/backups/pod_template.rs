//! Reads `job.podTemplate` of a resource from the API server, since the exported types have no room for it.

use kube::{
    Api, Resource, ResourceExt,
    api::{ApiResource, DynamicObject, ListParams},
};

use crate::{
    controller::{Child, Context},
    kubernetes::api_error,
    resources::{MqttBackupSchedule, PodTemplate, SCHEDULE_LABEL},
};

/// The settings for the pods of a resource's Jobs. A backup of a schedule has those of the schedule, unless it has its own.
pub(super) async fn of<K: Child>(owner: &K, context: &Context) -> Result<PodTemplate, String> {
    let namespace = owner.namespace().unwrap_or_default();
    let found = match (read::<K>(&namespace, &owner.name_any(), context).await?, owner.labels().get(SCHEDULE_LABEL)) {
        (None, Some(schedule)) => read::<MqttBackupSchedule>(&namespace, schedule, context).await?,
        (own, _) => own,
    };
    Ok(found.unwrap_or_default())
}

async fn read<K: Resource<DynamicType = ()>>(
    namespace: &str,
    name: &str,
    context: &Context,
) -> Result<Option<PodTemplate>, String> {
    let api = Api::<DynamicObject>::namespaced_with(context.client.clone(), namespace, &ApiResource::erase::<K>(&()));
    let unreadable = |why: String| format!("job.podTemplate of {} {name} can't be read: {why}", K::kind(&()));
    // The operator may list these kinds, but not get all of them.
    let listed = api.list(&ListParams::default().fields(&format!("metadata.name={name}"))).await;
    let listed = listed.map_err(|error| unreadable(api_error::in_words(&error)))?;
    let written = listed.items.iter().find(|one| one.name_any() == name).and_then(|one| {
        ["/spec/job/podTemplate", "/spec/restoreFrom/job/podTemplate"]
            .into_iter()
            .find_map(|path| one.data.pointer(path))
    });
    written
        .map(|written| serde_json::from_value(written.clone()).map_err(|error| unreadable(error.to_string())))
        .transpose()
}
