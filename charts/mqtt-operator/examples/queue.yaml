# Stores every message below jobs/ until a worker has acknowledged it. Workers subscribe to $share/workers/jobs/#, which their
# MqttUser must allow in these words.
apiVersion: mqttbroker.dev/v1alpha1
kind: MqttQueue
metadata:
  name: jobs
spec:
  brokerRef:
    name: mqtt
  filters: ["jobs/#"]
  groups:
    - name: workers
      deadLetterQueue: failed-jobs
---
apiVersion: mqttbroker.dev/v1alpha1
kind: MqttQueue
metadata:
  name: failed-jobs
spec:
  brokerRef:
    name: mqtt
  deadLetters: true
