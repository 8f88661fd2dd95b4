apiVersion: v2
name: mqtt-operator
description: Runs replicated MQTT brokers from MqttBroker resources; an acknowledgement means stored on a majority
type: application
version: 0.9.0
# The version of both images.
appVersion: 0.9.0
kubeVersion: ">=1.30.0-0"
# `home` and `sources` are missing because the project has no public address yet.
keywords:
  - mqtt
  - broker
  - operator
  - iot
  - messaging
annotations:
  artifacthub.io/category: streaming-messaging
  artifacthub.io/license: Apache-2.0
  artifacthub.io/operator: "true"
  artifacthub.io/operatorCapabilities: Seamless Upgrades
  artifacthub.io/prerelease: "true"
  artifacthub.io/crds: |
    - kind: MqttBroker
      version: v1alpha1
      name: mqttbrokers.mqttbroker.dev
      displayName: MQTT broker
      description: A replicated MQTT broker
    - kind: MqttQueue
      version: v1alpha1
      name: mqttqueues.mqttbroker.dev
      displayName: MQTT message queue
      description: A message queue of an MQTT broker
    - kind: MqttBridge
      version: v1alpha1
      name: mqttbridges.mqttbroker.dev
      displayName: MQTT bridge
      description: A bridge between an MQTT broker and another system
    - kind: MqttBackup
      version: v1alpha1
      name: mqttbackups.mqttbroker.dev
      displayName: MQTT backup
      description: One backup of an MQTT broker
    - kind: MqttBackupSchedule
      version: v1alpha1
      name: mqttbackupschedules.mqttbroker.dev
      displayName: MQTT backup schedule
      description: Backups of an MQTT broker at regular times
  artifacthub.io/crdsExamples: |
    - apiVersion: mqttbroker.dev/v1alpha1
      kind: MqttBroker
      metadata:
        name: mqtt
      spec:
        replicas: 3
