{{- $create := include "mqtt-operator.isOn" (list (.Values.rbac).create true) }}
{{- $aggregate := (.Values.rbac).aggregate }}
{{- if and $create (include "mqtt-operator.isOn" (list $aggregate (not .Values.watchNamespaces))) }}
{{- $view := dict "rbac.authorization.k8s.io/aggregate-to-view" true }}
{{- $edit := dict "rbac.authorization.k8s.io/aggregate-to-edit" true "rbac.authorization.k8s.io/aggregate-to-admin" true }}
---
# Adds to Kubernetes' roles view, edit and admin.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ include "mqtt-operator.clusterName" . }}:view
  {{- include "mqtt-operator.metadata" (dict "root" . "labels" (merge $view $edit)) | nindent 2 }}
rules:
  - apiGroups: ["mqttbroker.dev"]
    resources: ["mqttbackups", "mqttbackupschedules", "mqttbridges", "mqttbrokers", "mqttqueues", "mqttusers"]
    verbs: ["get", "list", "watch"]
  - apiGroups: ["mqttbroker.dev"]
    resources: ["mqttbrokers/scale", "mqttbrokers/status", "mqttqueues/status", "mqttusers/status"]
    verbs: ["get"]
  - apiGroups: ["mqttbroker.dev"]
    resources: ["mqttbackups/status", "mqttbackupschedules/status", "mqttbridges/status"]
    verbs: ["get"]
---
# Adds to edit and admin, which can already run pods and read Secrets in their namespace. Only the operator writes the status.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ include "mqtt-operator.clusterName" . }}:edit
  {{- include "mqtt-operator.metadata" (dict "root" . "labels" $edit) | nindent 2 }}
rules:
  - apiGroups: ["mqttbroker.dev"]
    resources: ["mqttbridges", "mqttqueues", "mqttusers"]
    verbs: ["create", "update", "patch", "delete", "deletecollection"]
  {{- /* An unrestricted podTemplate would get around admission policies that judge pods by who asks for them. */}}
  {{- if include "mqtt-operator.isOn" (list $aggregate (not .Values.unrestrictedPodTemplate)) }}
  - apiGroups: ["mqttbroker.dev"]
    resources: ["mqttbrokers"]
    verbs: ["create", "update", "patch", "delete", "deletecollection"]
  - apiGroups: ["mqttbroker.dev"]
    resources: ["mqttbrokers/scale"]
    verbs: ["update", "patch"]
  # Their Jobs have the privileges of the brokers' pods.
  - apiGroups: ["mqttbroker.dev"]
    resources: ["mqttbackups", "mqttbackupschedules"]
    verbs: ["create", "update", "patch", "delete", "deletecollection"]
  {{- end }}
{{- end }}
