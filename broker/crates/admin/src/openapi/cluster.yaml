paths:
  /cluster:
    get:
      operationId: getCluster
      summary: 'the cluster as this node knows it'
      description: >-
        It has `by_majority` (whether the node has contact with a majority, so that the rest was true a moment ago), `members` (each with
        `may_stop`, and if not, `why_not_stop`; `catching_up` says how far one is that lacks data), `survives` (how many `nodes` and
        `zones` may fail at once), `recoveries`, `shards`, `failover_ready` and `failover_reason`, `replication_factor`, `connections`,
        `sessions`, and the `damaged` replicas of this node.
      responses: { '200': { description: the cluster, content: { application/json: { schema: { $ref: '#/components/schemas/Cluster' } } } }, default: { $ref: '#/components/responses/Error' } }
  /cluster/bootstrap:
    post:
      operationId: bootstrapCluster
      summary: '202; this node bootstraps a cluster'
      description: >-
        409 if its volume has data of one, or a peer belongs to one. Ask only if there never was a cluster of this name.
      responses: { '202': { description: it will }, default: { $ref: '#/components/responses/Error' } }
  /backup:
    post:
      operationId: cutBackup
      summary: finds the cut of a backup. Only for `mqtt-broker ctl backup`, in an internal format
      requestBody: { required: true, content: { application/octet-stream: {} } }
      responses:
        '200': { description: the answer, content: { application/octet-stream: {} } }
        default: { $ref: '#/components/responses/Error' }
  /backup/parts:
    post:
      operationId: readBackupPart
      summary: reads a part of a backup, in the same way
      requestBody: { required: true, content: { application/octet-stream: {} } }
      responses:
        '200': { description: the answer, content: { application/octet-stream: {} } }
        default: { $ref: '#/components/responses/Error' }
  /restore:
    post:
      operationId: restoreBackupPart
      summary: takes a part of a backup in a new cluster with `awaits_restore`. Only for `mqtt-broker ctl backup restore`, in an internal format
      requestBody: { required: true, content: { application/octet-stream: {} } }
      responses:
        '200': { description: the answer, content: { application/octet-stream: {} } }
        default: { $ref: '#/components/responses/Error' }
  /cluster/finalize:
    post:
      operationId: finalizeCluster
      summary: 'raises the cluster version to the newest of this release'
      description: >-
        Older releases cannot run in the cluster afterwards. 409 while a member is older or cannot be reached.
      responses:
        '200':
          description: the cluster has this version
          content: { application/json: { schema: { type: object, properties: { cluster_version: { type: integer } } } } }
        default: { $ref: '#/components/responses/Error' }
  /cluster/members/{name}/leave:
    parameters: [{ name: name, in: path, required: true, schema: { type: string } }]
    post:
      operationId: leaveCluster
      summary: 202; the node hands over its shards and leaves the cluster for good
      responses: { '202': { description: it will leave }, default: { $ref: '#/components/responses/Error' } }
    delete:
      operationId: stayInCluster
      summary: 202; the node stays
      responses: { '202': { description: it stays }, default: { $ref: '#/components/responses/Error' } }
  /shards:
    get:
      operationId: listShards
      summary: 'each shard: `leader`, `term`, and its `replicas` with `votes`, `in_sync`, `lag_entries` and `lag_bytes`'
      responses:
        '200':
          description: all shards
          content: { application/json: { schema: { type: object, properties: { shards: { type: array, items: { $ref: '#/components/schemas/Shard' } } } } } }
        default: { $ref: '#/components/responses/Error' }
  /replication:
    put:
      operationId: setReplication
      summary: '202; sets the number of replicas of each shard: `{"factor": 3}`, or `null` for automatic'
      requestBody:
        required: true
        content: { application/json: { schema: { type: object, required: [], additionalProperties: false, properties: { factor: { enum: [1, 3, 5, null], default: null } } } } }
      responses: { '202': { description: it is agreed; the replicas follow }, default: { $ref: '#/components/responses/Error' } }
  /recovery:
    get:
      operationId: planRecovery
      summary: 'what is lost if the cluster goes on without the members that cannot be reached'
      description: >-
        It has `needed`, `description`, `survivors`, `give_up` and `shards`.
      responses: { '200': { description: the plan, content: { application/json: { schema: { $ref: '#/components/schemas/RecoveryPlan' } } } }, default: { $ref: '#/components/responses/Error' } }
    post:
      operationId: beginRecovery
      summary: '202; goes on without the members that cannot be reached'
      description: >-
        Send `{"give_up": ["mqtt-1", "mqtt-2"]}`, all of them by name, or none if only volumes are lost; or, if nothing is left of the
        cluster, `{"begin_anew": true}`.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: []
              additionalProperties: false
              properties: { give_up: { type: [array, 'null'], items: { type: string } }, begin_anew: { type: boolean } }
              oneOf:
                - { required: [give_up], properties: { give_up: { type: array }, begin_anew: { const: false } } }
                - { required: [begin_anew], properties: { give_up: { type: 'null' }, begin_anew: { const: true } } }
      responses: { '202': { description: it has begun }, default: { $ref: '#/components/responses/Error' } }
  /drain:
    post:
      operationId: drainNode
      summary: 202; this node hands over its leaderships and asks its clients to go
      responses: { '202': { description: it has begun }, default: { $ref: '#/components/responses/Error' } }

components:
  schemas:
    Cluster:
      type: object
      required: [cluster_id, initialised, by_majority, version, cluster_version, cluster_version_max, failover_ready, failover_reason, survives, replication_factor, replication_factor_wanted, replication_progress, members, shards, connections, sessions, damaged, recoveries]
      properties:
        cluster_id: { type: string }
        initialised: { type: boolean }
        by_majority: { type: boolean, description: The node has contact with a majority. }
        restoring: { type: boolean, description: The cluster awaits or receives a restore. Left out otherwise. }
        version: { type: string }
        cluster_version: { type: integer, description: The formats and rules that the cluster uses. Meaningless unless `initialised`. }
        cluster_version_max: { type: integer, description: The newest cluster version that this node supports. }
        failover_ready: { type: boolean, description: Any one node may fail. }
        failover_reason: { type: string, description: Why not. }
        survives: { type: object, properties: { nodes: { type: integer }, zones: { type: [integer, 'null'] } } }
        replication_factor: { type: integer }
        replication_factor_wanted: { type: integer }
        replication_progress: { type: string }
        members: { type: array, items: { $ref: '#/components/schemas/Member' } }
        shards: { type: object, properties: { total: { type: integer }, under_replicated: { type: integer }, without_leader: { type: integer } } }
        connections: { type: integer }
        sessions: { type: integer }
        damaged: { type: array, items: { type: object, properties: { group: { type: string }, stage: { enum: [stopped, stuck, rebuilding] }, reason: { type: string } } } }
        recoveries: { type: array, items: { type: object, properties: { number: { type: integer }, at_ms: { type: integer }, given_up: { type: array, items: { type: string } }, description: { type: string } } } }
    Member:
      type: object
      properties:
        id: { type: string }
        name: { type: string }
        address: { type: string }
        state: { enum: [joining, active, leaving, unreachable, unknown] }
        shards_led: { type: integer }
        replicas: { type: integer }
        connections: { type: integer }
        version: { type: string }
        zone: { type: string, description: Empty if the node does not know it. }
        may_stop: { type: boolean, description: It may be stopped now so that everything goes on. }
        why_not_stop: { type: string }
        catching_up: { type: string, description: 'How far it is, if it lacks data that others have; otherwise empty.' }
    Shard:
      type: object
      properties:
        shard: { type: integer }
        leader: { type: [string, 'null'] }
        term: { type: integer }
        replicas: { type: array, items: { type: object, properties: { member: { type: string }, votes: { type: boolean }, in_sync: { type: boolean }, lag_entries: { type: integer }, lag_bytes: { type: integer } } } }
    RecoveryPlan:
      type: object
      properties:
        needed: { type: boolean }
        description: { type: string }
        survivors: { type: array, items: { type: string } }
        give_up: { type: array, items: { type: string } }
        shards: { type: object, properties: { total: { type: integer }, whole: { type: integer }, incomplete: { type: integer }, lost: { type: integer } } }
