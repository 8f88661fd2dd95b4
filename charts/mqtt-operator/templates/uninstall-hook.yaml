{{- if include "mqtt-operator.isOn" (list .Values.uninstallHook (not .Chart.IsRoot)) }}
{{- $name := include "mqtt-operator.fullname" . }}
{{- /* It runs after other hooks, which may need the operator. */}}
{{- $hook := dict "helm.sh/hook" "pre-delete" "helm.sh/hook-weight" "1000" "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded" }}
{{- /* The proxy of a service mesh would keep the Job from ending. */}}
{{- $labels := merge (dict "sidecar.istio.io/inject" "false") (.Values.podLabels | default dict) }}
{{- $annotations := merge (dict "linkerd.io/inject" "disabled") (.Values.podAnnotations | default dict) }}
# Removes the finalizers of MqttQueues, since Helm deletes the operator before them.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name | trunc -53 | trimAll "-." }}-uninstall
  namespace: {{ .Release.Namespace }}
  {{- include "mqtt-operator.metadata" (dict "root" . "annotations" $hook) | nindent 2 }}
spec:
  activeDeadlineSeconds: 120
  ttlSecondsAfterFinished: 600
  template:
    metadata:
      {{- include "mqtt-operator.metadata" (dict "root" . "labels" $labels "annotations" $annotations) | nindent 6 }}
    spec:
      restartPolicy: Never
      serviceAccountName: {{ include "mqtt-operator.serviceAccountName" . }}
      automountServiceAccountToken: true
      {{- with include "mqtt-operator.imagePullSecrets" . }}
      imagePullSecrets:
        {{- . | nindent 8 }}
      {{- end }}
      securityContext:
        {{- include "mqtt-operator.podSecurityContext" . | nindent 8 }}
      containers:
        - name: release-queues
          image: {{ include "mqtt-operator.image" . }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args:
            - --namespace={{ .Release.Namespace }}
            - --namespaces={{ join "," .Values.watchNamespaces }}
            - --lease={{ $name }}
            - --identity=uninstall-hook
            - --log-format={{ .Values.log.format }}
            - release-queues
            - {{ .Release.Namespace }}/{{ .Release.Name }}
          {{- with .Values.extraEnv }}
          env:
            {{- toYaml . | nindent 12 }}
          {{- end }}
          resources:
            {{- toYaml .Values.resources | nindent 12 }}
          securityContext:
            {{- include "mqtt-operator.securityContext" . | nindent 12 }}
      {{- with .Values.nodeSelector }}
      nodeSelector:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with (.Values.affinity).nodeAffinity }}
      affinity:
        nodeAffinity:
          {{- toYaml . | nindent 10 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
{{- end }}
