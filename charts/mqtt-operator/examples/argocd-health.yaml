# Health checks with which Argo CD waits for an MqttBroker, MqttUser, MqttQueue, MqttBridge and MqttBackupSchedule. This is a patch
# for its ConfigMap:
#   kubectl patch configmap argocd-cm -n argocd --patch-file argocd-health.yaml
# With the Helm chart of Argo CD, put the five keys under `configs.cm`.
apiVersion: v1
kind: ConfigMap
metadata:
  name: argocd-cm
data:
  resource.customizations.health.mqttbroker.dev_MqttBroker: |
    if obj.status == nil or obj.status.observedGeneration ~= obj.metadata.generation then
      return { status = "Progressing", message = "waiting for the operator" }
    end
    local conditions = {}
    for _, condition in ipairs(obj.status.conditions or {}) do
      conditions[condition.type] = condition
    end
    local function is(name, status)
      return conditions[name] ~= nil and conditions[name].status == status
    end
    local function health(status, name)
      return { status = status, message = (conditions[name] or {}).message or "waiting for the operator" }
    end
    if is("Paused", "True") then
      return health("Suspended", "Paused")
    end
    if is("Degraded", "True") then
      local degraded = conditions.Degraded
      -- An autoscaler gets ten minutes to add a node, on which a volume may wait too. Times of this form compare as text.
      local clock = require and require("os")
      local is_recent = not clock or (degraded.lastTransitionTime or "") > clock.date("!%Y-%m-%dT%H:%M:%SZ", clock.time() - 600)
      if is_recent and (degraded.reason == "Unschedulable" or degraded.reason == "VolumeUnbound") then
        return health("Progressing", "Degraded")
      end
      -- cert-manager or the operator of a database may still be making the Secret.
      if degraded.reason ~= "SecretMissing" then
        return health("Degraded", "Degraded")
      end
    end
    if is("Progressing", "True") then
      return health("Progressing", "Progressing")
    end
    if is("Available", "False") then
      return health(conditions.Available.reason == "Stopped" and "Suspended" or "Degraded", "Available")
    end
    return health(is("Ready", "True") and "Healthy" or "Progressing", "Ready")
  resource.customizations.health.mqttbroker.dev_MqttUser: |
    -- These pass by themselves, or when the broker or a Secret of the same sync is ready.
    local passing = {
      Spreading = true, Hashing = true, Issuing = true, Restoring = true, NoBrokerReady = true, BrokerMissing = true, PasswordMissing = true,
    }
    if obj.status ~= nil and obj.status.observedGeneration == obj.metadata.generation then
      for _, condition in ipairs(obj.status.conditions or {}) do
        if condition.type == "Ready" then
          if condition.status == "True" then
            return { status = "Healthy", message = condition.message }
          end
          return { status = passing[condition.reason] and "Progressing" or "Degraded", message = condition.message }
        end
      end
    end
    return { status = "Progressing", message = "waiting for the operator" }
  resource.customizations.health.mqttbroker.dev_MqttQueue: |
    -- These pass by themselves, or when the broker or a dead-letter queue of the same sync is ready.
    local passing = {
      Pending = true, PartitionsNotReady = true, BrokerUnavailable = true, BrokerMissing = true, DeadLetterQueueMissing = true,
    }
    if obj.status ~= nil and obj.status.observedGeneration == obj.metadata.generation then
      for _, condition in ipairs(obj.status.conditions or {}) do
        if condition.type == "Ready" then
          if condition.status == "True" then
            return { status = "Healthy", message = condition.message }
          end
          return { status = passing[condition.reason] and "Progressing" or "Degraded", message = condition.message }
        end
      end
    end
    return { status = "Progressing", message = "waiting for the operator" }
  resource.customizations.health.mqttbroker.dev_MqttBridge: |
    -- These pass by themselves, or when the broker, a queue or a Secret of the same sync is ready.
    local passing = {
      Pending = true, Starting = true, BrokerUnavailable = true, BrokerMissing = true, QueueMissing = true, GroupMissing = true,
      SecretMissing = true,
    }
    if obj.status ~= nil and obj.status.observedGeneration == obj.metadata.generation then
      for _, condition in ipairs(obj.status.conditions or {}) do
        if condition.type == "Ready" then
          if condition.status == "True" then
            return { status = "Healthy", message = condition.message }
          end
          return { status = passing[condition.reason] and "Progressing" or "Degraded", message = condition.message }
        end
      end
    end
    return { status = "Progressing", message = "waiting for the operator" }
  resource.customizations.health.mqttbroker.dev_MqttBackupSchedule: |
    if obj.status ~= nil and obj.status.observedGeneration == obj.metadata.generation then
      for _, condition in ipairs(obj.status.conditions or {}) do
        if condition.type == "Ready" then
          if condition.reason == "Suspended" then
            return { status = "Suspended", message = condition.message }
          end
          if condition.status == "True" then
            return { status = "Healthy", message = condition.message }
          end
          -- For a quarter of an hour, a backup may wait for the brokers, a Secret or a volume of the same sync.
          local clock = require and require("os")
          local is_recent = not clock or (condition.lastTransitionTime or "") > clock.date("!%Y-%m-%dT%H:%M:%SZ", clock.time() - 900)
          local waits = condition.reason == "BackupWaits" or condition.reason == "StorageLost"
          local passes = condition.reason == "FirstBackup" or waits and is_recent
          return { status = passes and "Progressing" or "Degraded", message = condition.message }
        end
      end
    end
    return { status = "Progressing", message = "waiting for the operator" }
