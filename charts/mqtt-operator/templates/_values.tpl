{{/* Merges a list of maps, of which later ones take precedence, into one of strings: `--set` turns true and 8080 into other types. */}}
{{- define "mqtt-operator.strings" -}}
{{- $merged := dict -}}
{{- range $map := . -}}
{{- range $key, $value := $map -}}
{{- if not (kindIs "invalid" $value) }}{{ $_ := set $merged $key (toString $value) }}{{ end -}}
{{- end -}}
{{- end -}}
{{- toYaml $merged -}}
{{- end }}

{{/* Takes a list of the defaults and the user's map. Each key of the user's replaces the default, and null removes it. */}}
{{- define "mqtt-operator.overlay" -}}
{{- $merged := first . -}}
{{- range $key, $value := last . -}}
{{- if kindIs "invalid" $value }}{{ $_ := unset $merged $key }}{{ else }}{{ $_ := set $merged $key $value }}{{ end -}}
{{- end -}}
{{- toYaml $merged -}}
{{- end }}

{{/* Without ids: the image has a numeric user, and OpenShift admits only ids from the namespace's range. */}}
{{- define "mqtt-operator.podSecurityContext" -}}
{{- $defaults := dict "runAsNonRoot" true "seccompProfile" (dict "type" "RuntimeDefault") -}}
{{- include "mqtt-operator.overlay" (list $defaults .Values.podSecurityContext) -}}
{{- end }}

{{- define "mqtt-operator.securityContext" -}}
{{- $defaults := dict "runAsNonRoot" true "allowPrivilegeEscalation" false "readOnlyRootFilesystem" true -}}
{{- $_ := set $defaults "capabilities" (dict "drop" (list "ALL")) -}}
{{- include "mqtt-operator.overlay" (list $defaults .Values.securityContext) -}}
{{- end }}

{{/* The chart's own, and those of an umbrella chart, which may be plain names. */}}
{{- define "mqtt-operator.imagePullSecrets" -}}
{{- $secrets := .Values.imagePullSecrets | default list -}}
{{- $global := (.Values.global).imagePullSecrets | default list -}}
{{- range ternary $global (list $global) (kindIs "slice" $global) -}}
{{- $secrets = append $secrets (ternary (dict "name" .) . (kindIs "string" .)) -}}
{{- end -}}
{{- with $secrets }}{{ uniq . | toYaml }}{{ end -}}
{{- end }}

{{/* The operator leaves a dead node after seconds instead of Kubernetes' five minutes, unless the user's tolerations name the taint. */}}
{{- define "mqtt-operator.tolerations" -}}
{{- $tolerations := .Values.tolerations | default list -}}
{{- $named := list -}}
{{- range $tolerations }}{{ $named = append $named .key }}{{ end -}}
{{- range list "node.kubernetes.io/not-ready" "node.kubernetes.io/unreachable" -}}
{{- if not (has . $named) -}}
{{- $tolerations = append $tolerations (dict "key" . "operator" "Exists" "effect" "NoExecute" "tolerationSeconds" 5) -}}
{{- end -}}
{{- end -}}
{{- toYaml $tolerations -}}
{{- end }}

{{/* Several operators prefer different nodes, unless the user spreads them. */}}
{{- define "mqtt-operator.affinity" -}}
{{- $affinity := deepCopy (.Values.affinity | default dict) -}}
{{- if and (gt (int .Values.replicas) 1) (not $affinity.podAntiAffinity) (not .Values.topologySpreadConstraints) -}}
{{- $others := dict "matchLabels" (include "mqtt-operator.selector" . | fromYaml) -}}
{{- $apart := dict "weight" 100 "podAffinityTerm" (dict "topologyKey" "kubernetes.io/hostname" "labelSelector" $others) -}}
{{- $_ := set $affinity "podAntiAffinity" (dict "preferredDuringSchedulingIgnoredDuringExecution" (list $apart)) -}}
{{- end -}}
{{- with $affinity }}{{ toYaml . }}{{ end -}}
{{- end }}

{{/* Takes a list of a switch and its default, for when it is unset. Gives "true" or nothing. */}}
{{- define "mqtt-operator.isOn" -}}
{{- if ternary (first .) (last .) (kindIs "bool" (first .)) }}true{{ end -}}
{{- end }}
