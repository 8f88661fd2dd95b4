apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ include "mqtt-operator.fullname" . }}
  namespace: {{ .Release.Namespace }}
  {{- include "mqtt-operator.metadata" (dict "root" .) | nindent 2 }}
spec:
  replicas: {{ .Values.replicas }}
  selector:
    matchLabels:
      {{- include "mqtt-operator.selector" . | nindent 6 }}
  template:
    metadata:
      {{- include "mqtt-operator.metadata" (dict "root" . "labels" .Values.podLabels "annotations" .Values.podAnnotations) | nindent 6 }}
    spec:
      serviceAccountName: {{ include "mqtt-operator.serviceAccountName" . }}
      automountServiceAccountToken: true
      {{- with include "mqtt-operator.imagePullSecrets" . }}
      imagePullSecrets:
        {{- . | nindent 8 }}
      {{- end }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ . | quote }}
      {{- end }}
      securityContext:
        {{- include "mqtt-operator.podSecurityContext" . | nindent 8 }}
      containers:
        - name: mqtt-operator
          image: {{ include "mqtt-operator.image" . }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: POD_NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
            - name: POD_IPS
              valueFrom:
                fieldRef:
                  fieldPath: status.podIPs
            - name: MQTT_OPERATOR_LEASE
              value: {{ include "mqtt-operator.fullname" . | quote }}
            - name: MQTT_OPERATOR_NAMESPACES
              value: {{ join "," .Values.watchNamespaces | quote }}
            - name: MQTT_OPERATOR_CLUSTER_DOMAIN
              value: {{ .Values.clusterDomain | quote }}
            - name: MQTT_OPERATOR_BROKER_IMAGE
              value: {{ include "mqtt-operator.brokerImage" . | quote }}
            - name: MQTT_OPERATOR_UNRESTRICTED_POD_TEMPLATE
              value: {{ .Values.unrestrictedPodTemplate | default false | quote }}
            - name: MQTT_OPERATOR_SERVE_OWN_NAMESPACE
              value: {{ .Values.serveOwnNamespace | default false | quote }}
            - name: MQTT_OPERATOR_ALLOWED_IMAGES
              value: {{ join "," .Values.allowedImages | quote }}
            - name: MQTT_OPERATOR_METRICS_FROM
              value: {{ join "," .Values.metricsFrom | quote }}
            - name: MQTT_OPERATOR_LOG_FORMAT
              value: {{ .Values.log.format | quote }}
            - name: RUST_LOG
              value: {{ .Values.log.filter | quote }}
            {{- with .Values.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          ports:
            - name: http
              containerPort: 8080
          livenessProbe:
            httpGet:
              path: /healthz
              port: http
            periodSeconds: 10
          readinessProbe:
            httpGet:
              path: /healthz
              port: http
            periodSeconds: 5
          resources:
            {{- toYaml .Values.resources | nindent 12 }}
          securityContext:
            {{- include "mqtt-operator.securityContext" . | nindent 12 }}
      {{- with .Values.nodeSelector }}
      nodeSelector:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with include "mqtt-operator.affinity" . }}
      affinity:
        {{- . | nindent 8 }}
      {{- end }}
      tolerations:
        {{- include "mqtt-operator.tolerations" . | nindent 8 }}
      {{- with .Values.topologySpreadConstraints }}
      topologySpreadConstraints:
        {{- toYaml . | nindent 8 }}
      {{- end }}
