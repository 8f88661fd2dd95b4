apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ .Release.Name }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "mqtt-operator.labels" . | nindent 4 }}
spec:
  replicas: {{ .Values.replicas }}
  selector:
    matchLabels:
      {{- include "mqtt-operator.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "mqtt-operator.labels" . | nindent 8 }}
      {{- with .Values.podAnnotations }}
      annotations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      serviceAccountName: {{ .Release.Name }}
      automountServiceAccountToken: true
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        seccompProfile:
          type: RuntimeDefault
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
              value: {{ .Release.Name | quote }}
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
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            runAsNonRoot: true
            capabilities:
              drop: ["ALL"]
      {{- with .Values.nodeSelector }}
      nodeSelector:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.affinity }}
      affinity:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
