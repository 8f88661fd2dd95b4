{{/* The name of the objects. An umbrella chart may give the release's name to objects of its own, and hold this chart twice. */}}
{{- define "mqtt-operator.fullname" -}}
{{- $suffix := .Values.nameOverride | default (ternary "" .Chart.Name .Chart.IsRoot) | lower | replace "_" "-" -}}
{{- if .Values.fullnameOverride -}}
{{- .Values.fullnameOverride -}}
{{- else if has $suffix (list "" .Release.Name) -}}
{{- .Release.Name -}}
{{- else -}}
{{- .Release.Name }}-{{ $suffix -}}
{{- end -}}
{{- end }}

{{/* The name of objects without a namespace. No namespace has a dot, so releases in two namespaces never get the same. */}}
{{- define "mqtt-operator.clusterName" -}}
{{- $name := include "mqtt-operator.fullname" . -}}
{{- $name }}{{ if ne $name .Release.Namespace }}.{{ .Release.Namespace }}{{ end -}}
{{- end }}

{{- define "mqtt-operator.serviceAccountName" -}}
{{- (.Values.serviceAccount).name | default (include "mqtt-operator.fullname" .) -}}
{{- end }}

{{/* The brokers' NetworkPolicies admit the operator by its name label, so no value changes that. A selector is immutable: the component
is there only if the Deployment is not named like the release. */}}
{{- define "mqtt-operator.selector" -}}
{{- $name := include "mqtt-operator.fullname" . -}}
app.kubernetes.io/name: mqtt-operator
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- if ne $name .Release.Name }}
app.kubernetes.io/component: {{ $name | trunc -63 | trimAll "-." | quote }}
{{- end }}
{{- end }}

{{/* The labels and annotations of an object. Takes the context as `root`, and optionally further `labels` and `annotations`. */}}
{{- define "mqtt-operator.metadata" -}}
{{- $own := dict "app.kubernetes.io/version" .root.Chart.AppVersion "app.kubernetes.io/managed-by" .root.Release.Service -}}
{{- $selector := include "mqtt-operator.selector" .root | fromYaml -}}
labels:
  {{- include "mqtt-operator.strings" (list .root.Values.commonLabels .labels $own $selector) | nindent 2 }}
{{- if or .root.Values.commonAnnotations .annotations }}
annotations:
  {{- include "mqtt-operator.strings" (list .root.Values.commonAnnotations .annotations) | nindent 2 }}
{{- end }}
{{- end }}

{{- define "mqtt-operator.image" -}}
{{- with .Values.image -}}
{{- if .digest }}{{ .repository }}@{{ .digest }}{{ else }}{{ .repository }}:{{ .tag | default $.Chart.AppVersion }}{{ end -}}
{{- end -}}
{{- end }}

{{- define "mqtt-operator.brokerImage" -}}
{{- with .Values.brokerImage -}}
{{- if .digest }}{{ .repository }}@{{ .digest }}{{ else }}{{ .repository }}:{{ .tag | default $.Chart.AppVersion }}{{ end -}}
{{- end -}}
{{- end }}

{{/* What the operator may do in a namespace that it manages. Each rule has its reason beside it. */}}
{{- define "mqtt-operator.rules" -}}
# The resources themselves: read, and followed.
- apiGroups: ["mqttbroker.dev"]
  resources: ["mqttbridges", "mqttbrokers", "mqttqueues", "mqttusers"]
  verbs: ["list", "watch"]
# What is said about them.
- apiGroups: ["mqttbroker.dev"]
  resources: ["mqttbridges/status", "mqttbrokers/status", "mqttqueues/status", "mqttusers/status"]
  verbs: ["patch"]
# A queue's finalizer, which holds up its deletion while it has messages.
- apiGroups: ["mqttbroker.dev"]
  resources: ["mqttqueues"]
  verbs: ["patch"]
# The queues, the user and the pod of a bridge. "delete" is for adopting them after a restore, under OwnerReferencesPermissionEnforcement.
- apiGroups: ["mqttbroker.dev"]
  resources: ["mqttqueues", "mqttusers"]
  verbs: ["get", "create", "patch", "delete"]
- apiGroups: ["apps"]
  resources: ["deployments"]
  verbs: ["get", "create", "patch", "delete"]
# Backups: a schedule makes and deletes them. Each is read past the cache and marked before its Job is made.
- apiGroups: ["mqttbroker.dev"]
  resources: ["mqttbackups"]
  verbs: ["get", "list", "watch", "create", "patch", "delete"]
- apiGroups: ["mqttbroker.dev"]
  resources: ["mqttbackupschedules"]
  verbs: ["list", "watch"]
- apiGroups: ["mqttbroker.dev"]
  resources: ["mqttbackups/status", "mqttbackupschedules/status"]
  verbs: ["patch"]
# Jobs take, delete and restore backups.
- apiGroups: ["batch"]
  resources: ["jobs"]
  verbs: ["get", "create", "delete"]
# Children carry an owner reference that blocks the owner's deletion, which the API server allows only with this.
- apiGroups: ["mqttbroker.dev"]
  resources: ["mqttbrokers/finalizers"]
  verbs: ["update"]
# The pods' set. Server-side apply is a patch, and needs "create" where nothing is there yet; "get" is for the look at a name
# before something is made under it.
- apiGroups: ["apps"]
  resources: ["statefulsets"]
  verbs: ["get", "list", "watch", "create", "patch"]
# Its claim template can't be changed: it is deleted without its pods and made anew for another size or class, or for a move to or from a
# database.
- apiGroups: ["apps"]
  resources: ["statefulsets"]
  verbs: ["delete"]
# The Services, the configuration, the Secrets that the operator makes, the identity of the pods.
- apiGroups: [""]
  resources: ["services", "configmaps", "secrets", "serviceaccounts"]
  verbs: ["get", "list", "watch", "create", "patch"]
# OwnerReferencesPermissionEnforcement, which OpenShift enables, lets only those change an object's owner who may delete it. Owners change
# when restored or orphaned objects are adopted, and with the deletion policy.
- apiGroups: [""]
  resources: ["configmaps", "secrets", "serviceaccounts"]
  verbs: ["delete"]
# The Service of a listener that is gone is deleted.
- apiGroups: [""]
  resources: ["services"]
  verbs: ["delete"]
# The budget; deleted when a broker shrinks to one replica.
- apiGroups: ["policy"]
  resources: ["poddisruptionbudgets"]
  verbs: ["get", "list", "watch", "create", "patch", "delete"]
# Who may reach the pods; deleted when it is turned off.
- apiGroups: ["networking.k8s.io"]
  resources: ["networkpolicies"]
  verbs: ["get", "list", "watch", "create", "patch", "delete"]
# On OpenShift, the namespace names the user and group ids that its pods may have. A Role grants this for its own namespace.
# The queues of a namespace that is being deleted stop storing.
- apiGroups: [""]
  resources: ["namespaces"]
  verbs: ["get"]
# Who collects metrics, where Kubernetes knows such objects; deleted when that is not wanted any more.
- apiGroups: ["monitoring.coreos.com"]
  resources: ["podmonitors"]
  verbs: ["get", "list", "watch", "create", "patch", "delete"]
# Certificates of listeners that name an issuer of cert-manager; deleted with the listener.
- apiGroups: ["cert-manager.io"]
  resources: ["certificates"]
  verbs: ["get", "list", "watch", "create", "patch", "delete"]
# Pods are looked at for readiness, annotated with their zone and so that their nodes bring changed files at once, and deleted one at a time to be rolled.
- apiGroups: [""]
  resources: ["pods"]
  verbs: ["list", "watch", "patch", "delete"]
# Volume claims grow, and one whose broker has left the cluster, or that never had a volume, is deleted. Those of backups are watched.
- apiGroups: [""]
  resources: ["persistentvolumeclaims"]
  verbs: ["list", "watch", "patch", "delete"]
# Why Kubernetes makes or starts no pod stands in Events alone. They are read while such a pod is waited for.
- apiGroups: [""]
  resources: ["events"]
  verbs: ["list"]
# The main steps are told as Events.
- apiGroups: ["events.k8s.io"]
  resources: ["events"]
  verbs: ["create"]
{{- end }}
