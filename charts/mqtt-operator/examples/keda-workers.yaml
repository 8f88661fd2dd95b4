# Scales the Deployment `workers` by the backlog of queue.yaml, down to zero. It needs KEDA, and KEDA's namespace in the MqttBroker:
#   kubectl patch mqb/mqtt --type=merge -p '{"spec": {"monitoring": {"apiReaders": ["keda"]}}}'
apiVersion: keda.sh/v1alpha1
kind: TriggerAuthentication
metadata:
  name: mqtt
spec:
  secretTargetRef:
    - parameter: token
      name: mqtt-admin-token
      key: read-token
---
apiVersion: keda.sh/v1alpha1
kind: ScaledObject
metadata:
  name: workers
spec:
  scaleTargetRef:
    name: workers
  minReplicaCount: 0
  maxReplicaCount: 3
  pollingInterval: 5
  cooldownPeriod: 30
  triggers:
    - type: metrics-api
      authenticationRef:
        name: mqtt
      metadata:
        # The MqttQueue's status.backlogUrl. While the backlog is unknown it answers with an error, which scales nothing.
        url: http://mqtt-admin.default.svc.cluster.local:8080/api/v1/message-queues/jobs/backlog?group=workers
        valueLocation: backlog
        authMode: bearer
        # Messages for each worker.
        targetValue: "1000"
