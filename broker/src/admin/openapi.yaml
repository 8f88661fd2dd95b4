# The admin API of a broker. A test compares this document with the routes and with every answer that the tests of the API get, and
# writes the table of docs/src/reference/admin-api.md from the descriptions. Properties are always there unless `required` says
# otherwise, and there are no others.
openapi: 3.1.0
info:
  title: Admin API of mqtt-broker
  version: ''
  description: >-
    Any broker answers for the whole cluster. What a member did not tell in time is missing in a list, and the member is named
    in `missing`. Errors are JSON objects with one key, `error`.
servers: [{ url: /api/v1 }]
security: [{ token: [] }]

paths:
  /cluster:
    get:
      summary: >-
        the cluster as this node knows it: `by_majority` (whether it has contact with a majority, so that the rest was true a moment ago),
        `members` (each with `may_stop`, and if not, `why_not_stop`; `catching_up` says how far one is that lacks data), `survives` (how many `nodes` and `zones` may fail at once),
        `recoveries`, `shards`, `failover_ready` and `failover_reason`, `replication_factor`, `connections`, `sessions`, and the
        `damaged` replicas of this node
      responses: { '200': { description: the cluster, content: { application/json: { schema: { $ref: '#/components/schemas/Cluster' } } } }, default: { $ref: '#/components/responses/Error' } }
  /cluster/bootstrap:
    post:
      summary: >-
        202; this node bootstraps a cluster. 409 if its volume has data of one, or a peer belongs to one. Ask only if there never was a
        cluster of this name
      responses: { '202': { description: it will }, default: { $ref: '#/components/responses/Error' } }
  /backup:
    post:
      summary: finds the cut of a backup. Only for `mqtt-broker ctl backup`, in an internal format
      requestBody: { content: { application/octet-stream: {} } }
      responses:
        '200': { description: the answer, content: { application/octet-stream: {} } }
        default: { $ref: '#/components/responses/Error' }
  /backup/parts:
    post:
      summary: reads a part of a backup, in the same way
      requestBody: { content: { application/octet-stream: {} } }
      responses:
        '200': { description: the answer, content: { application/octet-stream: {} } }
        default: { $ref: '#/components/responses/Error' }
  /restore:
    post:
      summary: takes a part of a backup in a new cluster with `awaits_restore`. Only for `mqtt-broker ctl backup restore`, in an internal format
      requestBody: { content: { application/octet-stream: {} } }
      responses:
        '200': { description: the answer, content: { application/octet-stream: {} } }
        default: { $ref: '#/components/responses/Error' }
  /cluster/finalize:
    post:
      summary: >-
        raises the cluster version to the newest of this release; older releases cannot run in the cluster afterwards. 409 while a
        member is older or cannot be reached
      responses:
        '200':
          description: the cluster has this version
          content: { application/json: { schema: { type: object, properties: { cluster_version: { type: integer } } } } }
        default: { $ref: '#/components/responses/Error' }
  /cluster/members/{name}/leave:
    parameters: [{ name: name, in: path, required: true, schema: { type: string } }]
    post:
      summary: 202; the node hands over its shards and leaves the cluster for good
      responses: { '202': { description: it will leave }, default: { $ref: '#/components/responses/Error' } }
    delete:
      summary: 202; the node stays
      responses: { '202': { description: it stays }, default: { $ref: '#/components/responses/Error' } }
  /shards:
    get:
      summary: 'each shard: `leader`, `term`, and its `replicas` with `votes`, `in_sync`, `lag_entries` and `lag_bytes`'
      responses:
        '200':
          description: all shards
          content: { application/json: { schema: { type: object, properties: { shards: { type: array, items: { $ref: '#/components/schemas/Shard' } } } } } }
        default: { $ref: '#/components/responses/Error' }
  /node:
    get:
      summary: >-
        this node alone: `name`, `version`, `ready`, `not_ready` (why), `cluster_id` of its volume, `empty` (whether the volume holds nothing
        of any cluster), `left` (whether it has left its cluster for good), `storage` (`state`: `healthy`, `full`, `short` or `failed`;
        `reason`), `space` (how full its store is), `memory_scarce`, `last_overflow`
      responses: { '200': { description: this node, content: { application/json: { schema: { $ref: '#/components/schemas/Node' } } } }, default: { $ref: '#/components/responses/Error' } }
  /nodes:
    get:
      summary: 'the figures of each node: `ready`, `clients`, `messages_received`, `messages_sent`, `messages_dropped`, `queued_messages`, `memory_bytes` and others, counted since its start'
      responses:
        '200':
          description: all nodes
          content: { application/json: { schema: { type: object, properties: { nodes: { type: array, items: { $ref: '#/components/schemas/Figures' } }, next: { $ref: '#/components/schemas/Next' }, missing: { $ref: '#/components/schemas/Missing' } } } } }
        default: { $ref: '#/components/responses/Error' }
  /limits:
    get:
      summary: the limits of clients that are in force on this node, as the [configuration](configuration.md#limits) names them
      responses: { '200': { description: the limits, content: { application/json: { schema: { type: object, additionalProperties: { type: integer } } } } }, default: { $ref: '#/components/responses/Error' } }
  /queues:
    get:
      summary: >-
        the limits of the queues of persistent sessions in the whole cluster, and what happens at them: `overflow` (`drop_oldest`, `drop_newest`
        or `refuse`), `messages_max`, `bytes_max`; the `classes` of sessions with other limits; and the limits `per_shard`.
        1000000000000000 stands for what the disk holds
      responses: { '200': { description: the limits, content: { application/json: { schema: { $ref: '#/components/schemas/Queues' } } } }, default: { $ref: '#/components/responses/Error' } }
    put:
      summary: sets them at run time; the body has the same form, and what is left out is as by default. 409 for a value that needs a later cluster version
      requestBody: { required: true, content: { application/json: { schema: { $ref: '#/components/schemas/Queues' } } } }
      responses: { '200': { description: the limits in force, content: { application/json: { schema: { $ref: '#/components/schemas/Queues' } } } }, default: { $ref: '#/components/responses/Error' } }
  /message-queues:
    get:
      summary: all message queues, each as below
      responses:
        '200':
          description: the queues
          content: { application/json: { schema: { type: object, properties: { queues: { type: array, items: { $ref: '#/components/schemas/MessageQueue' } } } } } }
        default: { $ref: '#/components/responses/Error' }
  /message-queues/{name}:
    parameters: [{ name: name, in: path, required: true, schema: { type: string } }]
    get:
      summary: >-
        a message queue: its `declaration`, `ready` (if not, the `reason`), `backlog`, `oldest_age_seconds`, `members`, `seconds_until_full`,
        other figures, and those of its `groups`. All figures are `null` while a partition does not answer
      responses:
        '200':
          description: the queue
          content: { application/json: { schema: { $ref: '#/components/schemas/MessageQueue' } } }
        default: { $ref: '#/components/responses/Error' }
    put:
      summary: >-
        declares or changes it, and waits up to five seconds until it is ready: `{"filters": ["orders/#"], "groups": [{"name": "billing"}]}`.
        409 if it has another `owner`, if `partitions` or `dead_letters` would change, or if `keep` with a history or a group with a backlog is left out without `discard=true`
      parameters: [{ $ref: '#/components/parameters/Discard' }]
      requestBody: { required: true, content: { application/json: { schema: { $ref: '#/components/schemas/Declaration' } } } }
      responses:
        '200':
          description: the queue
          content: { application/json: { schema: { $ref: '#/components/schemas/MessageQueue' } } }
        default: { $ref: '#/components/responses/Error' }
    delete:
      summary: deletes it; 409 if it holds messages without `discard=true`, or is the dead-letter queue of a group
      parameters: [{ $ref: '#/components/parameters/Discard' }]
      responses: { '204': { description: it is deleted }, default: { $ref: '#/components/responses/Error' } }
  /message-queues/{name}/backlog:
    parameters: [{ name: name, in: path, required: true, schema: { type: string } }]
    get:
      summary: '`backlog`: the messages that wait or are in flight, for the `metrics-api` trigger of KEDA; 503 while that is unknown'
      parameters: [{ $ref: '#/components/parameters/Group' }]
      responses:
        '200':
          description: the backlog
          content: { application/json: { schema: { type: object, properties: { backlog: { type: integer } } } } }
        default: { $ref: '#/components/responses/Error' }
  /message-queues/{name}/messages:
    parameters: [{ name: name, in: path, required: true, schema: { type: string } }]
    get:
      summary: >-
        the `messages` that it keeps, or that a group has not finished; they stay. `since` is a duration (`1h`), an RFC 3339 time, an id,
        `earliest` or `latest`. `next`, given as `after`, continues without gap or repetition, also with messages that come later; `more`
        says that there are some already. 410 if the position is gone
      parameters:
        - { $ref: '#/components/parameters/Group' }
        - { name: since, in: query, description: Ignored with `after`., schema: { type: string, default: earliest } }
        - { $ref: '#/components/parameters/After' }
        - { $ref: '#/components/parameters/Limit' }
      responses:
        '200':
          description: a page of about 1 MiB at most, which may be short or empty although more follow
          content: { application/json: { schema: { type: object, properties: { messages: { type: array, items: { $ref: '#/components/schemas/QueuedMessage' } }, next: { type: string }, more: { type: boolean } } } } }
        default: { $ref: '#/components/responses/Error' }
  /message-queues/{name}/purge:
    parameters: [{ name: name, in: path, required: true, schema: { type: string } }]
    post:
      summary: removes the backlog of a group, or else all messages; `purged` counts them
      parameters: [{ $ref: '#/components/parameters/Group' }]
      responses:
        '200':
          description: they are removed
          content: { application/json: { schema: { type: object, properties: { purged: { type: integer } } } } }
        default: { $ref: '#/components/responses/Error' }
  /message-queues/{name}/redrive:
    parameters: [{ name: name, in: path, required: true, schema: { type: string } }]
    post:
      summary: >-
        moves the messages of a dead-letter queue back to the groups where they failed, for two seconds at most: `redriven`, `remaining`.
        Repeat it with the answer's `until` while some remain. Those whose group is gone stay
      parameters: [{ name: until, in: query, description: Leaves dead letters that came after the first request., schema: { type: string } }]
      responses:
        '200':
          description: how far it is
          content: { application/json: { schema: { type: object, properties: { redriven: { type: integer }, remaining: { type: integer }, until: { type: string } } } } }
        default: { $ref: '#/components/responses/Error' }
  /message-queues/{name}/groups/{group}/seek:
    parameters:
      - { name: name, in: path, required: true, schema: { type: string } }
      - { name: group, in: path, required: true, schema: { type: string } }
    post:
      summary: 'sets the position of a group: `{"to": "1h"}`, or any other value of `since`'
      requestBody: { required: true, content: { application/json: { schema: { type: object, properties: { to: { type: string } } } } } }
      responses:
        '200':
          description: the queue
          content: { application/json: { schema: { $ref: '#/components/schemas/MessageQueue' } } }
        default: { $ref: '#/components/responses/Error' }
  /replication:
    put:
      summary: '202; sets the number of replicas of each shard: `{"factor": 3}`, or `null` for automatic'
      requestBody:
        required: true
        content: { application/json: { schema: { type: object, properties: { factor: { enum: [1, 3, 5, null] } } } } }
      responses: { '202': { description: it is agreed; the replicas follow }, default: { $ref: '#/components/responses/Error' } }
  /recovery:
    get:
      summary: >-
        what is lost if the cluster goes on without the members that cannot be reached: `needed`, `description`, `survivors`,
        `give_up`, `shards`
      responses: { '200': { description: the plan, content: { application/json: { schema: { $ref: '#/components/schemas/RecoveryPlan' } } } }, default: { $ref: '#/components/responses/Error' } }
    post:
      summary: >-
        202; goes on without them: `{"give_up": ["mqtt-1", "mqtt-2"]}`, all of them by name, or none if only volumes are lost; or, if nothing is left of the cluster,
        `{"begin_anew": true}`
      requestBody:
        required: true
        content: { application/json: { schema: { type: object, required: [], properties: { give_up: { type: array, items: { type: string } }, begin_anew: { type: boolean } } } } }
      responses: { '202': { description: it has begun }, default: { $ref: '#/components/responses/Error' } }
  /drain:
    post:
      summary: 202; this node hands over its leaderships and asks its clients to go
      responses: { '202': { description: it has begun }, default: { $ref: '#/components/responses/Error' } }
  /reload:
    post:
      summary: 'reads configuration and files again: `reloaded`, `restart_needed`, `failed`; 422 if something failed'
      responses:
        '200': { description: everything is read, content: { application/json: { schema: { $ref: '#/components/schemas/Reload' } } } }
        '422': { description: something could not be read and is as it was, content: { application/json: { schema: { $ref: '#/components/schemas/Reload' } } } }
        default: { $ref: '#/components/responses/Error' }
    get:
      summary: the result of the last reload, with `config_sha256` and `users_sha256`, the SHA-256 of the configuration and of the password file that were read
      responses: { '200': { description: the result, content: { application/json: { schema: { $ref: '#/components/schemas/Reload' } } } }, default: { $ref: '#/components/responses/Error' } }
  /config/check:
    post:
      summary: 204 if the body would do as a configuration file, 422 and the error if not
      requestBody: { required: true, content: { application/yaml: { schema: { type: string } } } }
      responses: { '204': { description: it would do }, default: { $ref: '#/components/responses/Error' } }
  /clients:
    get:
      summary: the connected clients, or those whose client id or user contains a text, or that come from an address; with `scope=node`, only those of this node
      parameters:
        - { name: search, in: query, schema: { type: string } }
        - { $ref: '#/components/parameters/Scope' }
        - { $ref: '#/components/parameters/After' }
        - { $ref: '#/components/parameters/Limit' }
      responses:
        '200':
          description: a page of clients
          content: { application/json: { schema: { type: object, properties: { clients: { type: array, items: { $ref: '#/components/schemas/Client' } }, next: { $ref: '#/components/schemas/Next' }, missing: { $ref: '#/components/schemas/Missing' } } } } }
        default: { $ref: '#/components/responses/Error' }
  /clients/{client_id}:
    parameters: [{ name: client_id, in: path, required: true, schema: { type: string } }]
    get:
      summary: 'what is known of a client id: `client` (its connection), `session` (if it is persistent) and its last `refusals`'
      responses:
        '200':
          description: what is known
          content:
            application/json:
              schema:
                type: object
                properties:
                  client_id: { type: string }
                  client: { anyOf: [{ type: 'null' }, { $ref: '#/components/schemas/Client' }] }
                  session: { anyOf: [{ type: 'null' }, { $ref: '#/components/schemas/SessionOfNode' }] }
                  refusals: { type: array, items: { $ref: '#/components/schemas/Refusal' } }
                  missing: { $ref: '#/components/schemas/Missing' }
        default: { $ref: '#/components/responses/Error' }
    delete:
      summary: disconnects a client (0x98); its session continues
      parameters: [{ $ref: '#/components/parameters/Scope' }]
      responses: { '204': { description: it is disconnected }, default: { $ref: '#/components/responses/Error' } }
  /clients/{client_id}/subscriptions:
    parameters: [{ name: client_id, in: path, required: true, schema: { type: string } }]
    get:
      summary: all subscriptions of a connected client, without pages; 404 if it is not connected
      parameters: [{ $ref: '#/components/parameters/Scope' }]
      responses:
        '200':
          description: its subscriptions
          content: { application/json: { schema: { type: object, properties: { subscriptions: { type: array, items: { type: object, properties: { filter: { type: string }, qos: { type: integer } } } } } } } }
        default: { $ref: '#/components/responses/Error' }
  /users:
    get:
      summary: the users with connections, and how many `connections` each has to all nodes together; anonymous clients are not counted
      parameters: [{ $ref: '#/components/parameters/After' }, { $ref: '#/components/parameters/Limit' }]
      responses:
        '200':
          description: a page of users
          content: { application/json: { schema: { type: object, properties: { users: { type: array, items: { $ref: '#/components/schemas/User' } }, next: { $ref: '#/components/schemas/Next' }, missing: { $ref: '#/components/schemas/Missing' } } } } }
        default: { $ref: '#/components/responses/Error' }
  /subscriptions:
    get:
      summary: >-
        the subscriptions of one client, the clients with exactly one filter, or those who get the messages of a topic; give one of
        `client_id`, `filter` and `topic`. Of clients that are away, `filter` and `topic` find what is above QoS 0
      parameters:
        - { name: client_id, in: query, schema: { type: string } }
        - { name: filter, in: query, schema: { type: string } }
        - { name: topic, in: query, schema: { type: string } }
        - { $ref: '#/components/parameters/After' }
        - { $ref: '#/components/parameters/Limit' }
      responses:
        '200':
          description: a page of subscriptions
          content: { application/json: { schema: { type: object, properties: { subscriptions: { type: array, items: { $ref: '#/components/schemas/Subscription' } }, next: { $ref: '#/components/schemas/Next' }, missing: { $ref: '#/components/schemas/Missing' } } } } }
        default: { $ref: '#/components/responses/Error' }
  /groups:
    get:
      summary: 'shared subscriptions: how many members are `connected` and `away`, some of their names, and how many messages wait for them'
      parameters: [{ $ref: '#/components/parameters/After' }, { $ref: '#/components/parameters/Limit' }]
      responses:
        '200':
          description: a page of groups
          content: { application/json: { schema: { type: object, properties: { groups: { type: array, items: { $ref: '#/components/schemas/Group' } }, next: { $ref: '#/components/schemas/Next' }, missing: { $ref: '#/components/schemas/Missing' } } } } }
        default: { $ref: '#/components/responses/Error' }
  /trace:
    get:
      summary: >-
        what becomes of the packets of a client, or of the messages whose topic a filter matches: what was denied and by which rule, who got it, and
        why it was dropped. Ask again within 15 seconds, with the last `next` as `after`, for what follows; the trace ends by itself when nobody asks
      parameters:
        - { name: client_id, in: query, schema: { type: string } }
        - { name: filter, in: query, schema: { type: string } }
        - { $ref: '#/components/parameters/After' }
      responses:
        '200':
          description: what has happened since the last request
          content: { application/json: { schema: { type: object, properties: { events: { type: array, items: { $ref: '#/components/schemas/Traced' } }, next: { type: string }, missing: { $ref: '#/components/schemas/Missing' } } } } }
        default: { $ref: '#/components/responses/Error' }
  /refusals:
    get:
      summary: >-
        what clients were refused last, newest first, one for each client, address and node: `event`, `reason_code`, `why`, `topic`, `user`,
        `listener`, `version`, `times`, `at_ms`
      parameters:
        - { name: client_id, in: query, schema: { type: string } }
        - { name: address, in: query, schema: { type: string } }
        - { $ref: '#/components/parameters/Limit' }
      responses:
        '200':
          description: the last refusals
          content: { application/json: { schema: { type: object, properties: { refusals: { type: array, items: { $ref: '#/components/schemas/Refusal' } }, next: { type: 'null' }, missing: { $ref: '#/components/schemas/Missing' } } } } }
        default: { $ref: '#/components/responses/Error' }
  /sessions:
    get:
      summary: >-
        the persistent sessions, with what is in their queues and what it `waits_for`: the `client`, which is away, its `acknowledgements`, or
        only the `delivery`
      parameters: [{ $ref: '#/components/parameters/After' }, { $ref: '#/components/parameters/Limit' }]
      responses:
        '200':
          description: a page of sessions; `missing` names shards
          content: { application/json: { schema: { type: object, properties: { sessions: { type: array, items: { $ref: '#/components/schemas/Session' } }, next: { $ref: '#/components/schemas/Next' }, missing: { $ref: '#/components/schemas/Missing' } } } } }
        default: { $ref: '#/components/responses/Error' }
  /sessions/{client_id}:
    parameters: [{ name: client_id, in: path, required: true, schema: { type: string } }]
    delete:
      summary: ends a session
      responses: { '204': { description: it is ended }, default: { $ref: '#/components/responses/Error' } }
  /retained:
    get:
      summary: the retained messages that match the filter (`#` if there is none)
      parameters:
        - { name: filter, in: query, schema: { type: string } }
        - { $ref: '#/components/parameters/After' }
        - { $ref: '#/components/parameters/Limit' }
      responses:
        '200':
          description: a page of messages
          content: { application/json: { schema: { type: object, properties: { retained: { type: array, items: { $ref: '#/components/schemas/Retained' } }, next: { $ref: '#/components/schemas/Next' } } } } }
        default: { $ref: '#/components/responses/Error' }
    post:
      summary: >-
        stores up to 1000 retained messages and delivers them to no present subscriber:
        `{"retained": [{"topic": "a", "payload": "BASE64", "qos": 1}]}`, optionally with `expiry_seconds` and `properties` (base64 of
        their MQTT 5.0 encoding, without the length). After 503 some may be stored
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              properties:
                retained:
                  type: array
                  items:
                    type: object
                    required: [topic, payload]
                    properties:
                      topic: { type: string }
                      payload: { type: string }
                      qos: { enum: [0, 1, 2] }
                      properties: { type: string }
                      expiry_seconds: { type: [integer, 'null'] }
      responses: { '204': { description: all are stored }, default: { $ref: '#/components/responses/Error' } }
  /retained/{topic}:
    parameters: [{ name: topic, in: path, required: true, schema: { type: string } }]
    get:
      summary: 'the payload of a retained message; percent-encode the topic: `a%2Fb`'
      responses: { '200': { description: the payload, content: { application/octet-stream: {} } }, default: { $ref: '#/components/responses/Error' } }
    delete:
      summary: deletes a retained message
      responses: { '204': { description: there is none any more }, default: { $ref: '#/components/responses/Error' } }
  /openapi.json:
    get:
      summary: this API in the form of OpenAPI
      responses: { '200': { description: the document, content: { application/json: { schema: { type: object, additionalProperties: true } } } }, default: { $ref: '#/components/responses/Error' } }

components:
  securitySchemes:
    token: { type: http, scheme: bearer, description: The token of `admin.token_file`; that of `admin.read_token_file` reads only. }
  parameters:
    After: { name: after, in: query, description: The `next` of the page before., schema: { type: string } }
    Discard: { name: discard, in: query, description: Messages may be lost by this request., schema: { type: boolean, default: false } }
    Group: { name: group, in: query, description: A group of the queue., schema: { type: string } }
    Scope: { name: scope, in: query, description: 'With `node`, only the clients of this node count.', schema: { enum: [cluster, node], default: cluster } }
    Limit: { name: limit, in: query, schema: { type: integer, minimum: 1, maximum: 1000, default: 1000 } }
  responses:
    Error:
      description: what is wrong, and what to do
      content: { application/json: { schema: { type: object, properties: { error: { type: string } } } } }
  schemas:
    Next: { type: [string, 'null'], description: The `after` of the next page; null on the last. }
    Missing: { type: array, items: { type: string }, description: What did not answer in time and is missing here. }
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
        state: { enum: [joining, active, leaving, unreachable] }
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
    Storage: { type: object, properties: { state: { enum: [healthy, full, short, failed] }, reason: { type: string } } }
    Space:
      type: object
      description: Absent without a store.
      properties:
        size_bytes: { type: integer, description: '0: unknown.' }
        used_bytes: { type: integer }
        free_bytes: { type: integer }
        live_bytes: { type: integer, description: 'Sessions, queued and retained messages.' }
        fill_percent: { type: integer, description: 'At 100, what would be stored is refused.' }
    Overflow:
      type: object
      description: The session that last lost a message to its full queue, for 15 minutes.
      properties: { client_id: { type: string }, dropped_messages: { type: integer }, at_ms: { type: integer } }
    Node:
      type: object
      required: [name, version, ready, not_ready, cluster_id, empty, left, engine, storage]
      properties:
        name: { type: string }
        version: { type: string }
        ready: { type: boolean }
        not_ready: { type: string, description: Why not. }
        restoring: { type: boolean, description: The cluster awaits or receives a restore. Left out otherwise. }
        cluster_id: { type: string }
        empty: { type: boolean }
        left: { type: boolean }
        engine: { enum: [files, postgres, redis, memory], description: Where the node stores its state. }
        storage: { $ref: '#/components/schemas/Storage' }
        space: { $ref: '#/components/schemas/Space' }
        memory_scarce: { type: boolean, description: Present if memory was scarce within the last minute. }
        last_overflow: { $ref: '#/components/schemas/Overflow' }
    Figures:
      type: object
      required: [node, at_ms, version, ready, not_ready, storage, listeners, clients, messages_received, messages_sent, messages_dropped, bytes_received, bytes_sent, connects_refused, queued_messages, retained_messages, memory_bytes, memory_limit_bytes]
      properties:
        node: { type: string }
        at_ms: { type: integer, description: When they were read. }
        version: { type: string }
        ready: { type: boolean }
        not_ready: { type: string, description: Why not. }
        storage: { $ref: '#/components/schemas/Storage' }
        space: { $ref: '#/components/schemas/Space' }
        memory_scarce: { type: boolean, description: Present if memory was scarce within the last minute. }
        last_overflow: { $ref: '#/components/schemas/Overflow' }
        listeners: { type: array, items: { type: string }, description: Their URLs. }
        clients: { type: integer, description: Connected now. }
        messages_received: { type: integer, description: From clients. }
        messages_sent: { type: integer, description: To clients. }
        messages_dropped: { type: integer }
        bytes_received: { type: integer }
        bytes_sent: { type: integer }
        connects_refused: { type: integer }
        queued_messages: { type: integer, description: In the shards that the node leads now. }
        retained_messages: { type: integer, description: In the same shards. }
        memory_bytes: { type: integer }
        memory_limit_bytes: { type: integer, description: 'The setting, or else what the control group or the machine has.' }
    Queues:
      type: object
      properties:
        overflow: { enum: [drop_oldest, drop_newest, refuse] }
        messages_max: { type: integer }
        bytes_max: { type: integer }
        classes:
          type: array
          maxItems: 32
          description: The first class that matches a session applies. A missing limit is that of the cluster.
          items:
            type: object
            required: [name]
            properties:
              name: { type: string }
              user: { type: [string, 'null'], description: 'A pattern, with `*` for any text.' }
              client_id: { type: [string, 'null'], description: 'A pattern, with `*` for any text.' }
              overflow: { enum: [drop_oldest, drop_newest, refuse, null] }
              messages_max: { type: [integer, 'null'] }
              bytes_max: { type: [integer, 'null'] }
        per_shard:
          type: object
          properties:
            sessions_max: { type: integer }
            sessions_bytes_max: { type: integer }
            retained_messages_max: { type: integer }
            retained_bytes_max: { type: integer }
            queue_bytes_max: { type: integer }
    Figure: { type: [integer, 'null'], description: Null while a partition does not answer. }
    Declaration:
      type: object
      required: []
      properties:
        filters: { type: array, maxItems: 16, items: { type: string }, description: 'At least one, or none with `dead_letters`.' }
        dead_letters: { type: boolean, default: false, description: It stores the dead letters of other queues. Cannot change. }
        owner: { type: [string, 'null'], description: Who manages it; a declaration with another owner is refused. }
        partitions: { type: integer, minimum: 1, maximum: 16, description: 'Cannot change. If left out: as it is, or 4.' }
        store_qos0: { type: boolean, default: true }
        messages_max: { type: [integer, 'null'], description: 'Each partition gets an equal share. Null: what the disk holds.' }
        bytes_max: { type: [integer, 'null'], description: Likewise. }
        overflow: { enum: [refuse, drop_oldest, drop_newest], default: refuse }
        keep:
          type: object
          required: []
          description: What stays for replay after all groups have acknowledged it.
          properties: { seconds: { type: [integer, 'null'] }, bytes: { type: [integer, 'null'] } }
        groups:
          type: array
          maxItems: 16
          items:
            type: object
            required: [name]
            properties:
              name: { type: string, description: Members subscribe to `$share/NAME/FILTER`. }
              order: { enum: [topic, none], default: topic }
              ack_timeout_seconds: { type: integer, default: 30 }
              prefetch: { type: integer, default: 32, description: Messages in flight from each partition to one member. }
              deliveries_max: { type: integer, default: 5, description: Failed deliveries until a message moves to the dead-letter queue. }
              dead_letter_queue: { type: [string, 'null'] }
    MessageQueue:
      type: object
      properties:
        name: { type: string }
        declaration: { $ref: '#/components/schemas/Declaration' }
        ready: { type: boolean, description: It stores every matching message from now on. }
        reason: { type: [string, 'null'], description: Why not. }
        backlog: { $ref: '#/components/schemas/Figure' }
        messages: { $ref: '#/components/schemas/Figure' }
        bytes: { $ref: '#/components/schemas/Figure' }
        oldest_age_seconds: { type: [integer, 'null'], description: Also null without a backlog. }
        members: { $ref: '#/components/schemas/Figure' }
        seconds_until_full: { type: [integer, 'null'], description: Of the first partition to be full; also null if none grows. }
        refused: { $ref: '#/components/schemas/Figure' }
        dropped: { $ref: '#/components/schemas/Figure' }
        groups:
          type: array
          items:
            type: object
            properties:
              name: { type: string }
              backlog: { $ref: '#/components/schemas/Figure' }
              waiting: { $ref: '#/components/schemas/Figure' }
              in_flight: { $ref: '#/components/schemas/Figure' }
              members: { $ref: '#/components/schemas/Figure' }
              oldest_age_seconds: { type: [integer, 'null'], description: Also null without a backlog. }
              acknowledged: { $ref: '#/components/schemas/Figure' }
              failed: { $ref: '#/components/schemas/Figure' }
              dead_lettered: { $ref: '#/components/schemas/Figure' }
              discarded: { $ref: '#/components/schemas/Figure' }
    QueuedMessage:
      type: object
      properties:
        id: { type: string, description: No other message ever has it. }
        stored_at_ms: { type: integer }
        topic: { type: string }
        qos: { type: integer }
        retain: { type: boolean }
        expires_at_ms: { type: [integer, 'null'] }
        payload_bytes: { type: integer }
        payload: { type: [string, 'null'], description: If it is UTF-8 without control characters other than tab and line breaks. }
        payload_base64: { type: [string, 'null'], description: Otherwise. }
        failed_in:
          description: Where a dead letter has failed. Once it is redriven, only that group gets it.
          anyOf: [{ type: 'null' }, { type: object, properties: { queue: { type: string }, group: { type: string } } }]
    RecoveryPlan:
      type: object
      properties:
        needed: { type: boolean }
        description: { type: string }
        survivors: { type: array, items: { type: string } }
        give_up: { type: array, items: { type: string } }
        shards: { type: object, properties: { total: { type: integer }, whole: { type: integer }, incomplete: { type: integer }, lost: { type: integer } } }
    Reload:
      type: object
      properties:
        config_sha256: { type: [string, 'null'] }
        users_sha256: { type: [string, 'null'] }
        reloaded: { type: array, items: { type: string } }
        restart_needed: { type: array, items: { type: string } }
        failed: { type: array, items: { type: string } }
    Client:
      type: object
      properties:
        node: { type: string, description: Where it is connected. }
        client_id: { type: string }
        user: { type: [string, 'null'] }
        address: { type: [string, 'null'] }
        listener: { type: string }
        protocol: { type: integer, description: '3: MQTT 3.1, 4: 3.1.1, 5: 5.0.' }
        persistent: { type: boolean }
        session_expiry_seconds: { type: integer }
        subscriptions: { type: integer }
        waiting: { type: integer, description: Messages that wait for it on its node. }
    User: { type: object, properties: { user: { type: string }, connections: { type: integer } } }
    Session:
      type: object
      properties:
        client_id: { type: string }
        connected: { type: boolean }
        session_expiry_seconds: { type: integer }
        subscriptions: { type: integer }
        queued_messages: { type: integer }
        queued_bytes: { type: integer }
        oldest_message_at_ms: { type: [integer, 'null'], description: 'When the oldest message in its queue was stored: milliseconds since 1970, to two seconds.' }
        dropped_messages: { type: integer }
        waits_for: { enum: [client, acknowledgements, delivery, null] }
        queue_class: { type: [string, 'null'], description: The first of `queues.classes` that matches the session. }
    SessionOfNode:
      type: object
      properties:
        node: { type: string, description: The leader of its shard. }
        client_id: { type: string }
        connected: { type: boolean }
        session_expiry_seconds: { type: integer }
        subscriptions: { type: integer }
        queued_messages: { type: integer }
        queued_bytes: { type: integer }
        oldest_message_at_ms: { type: [integer, 'null'], description: 'When the oldest message in its queue was stored: milliseconds since 1970, to two seconds.' }
        dropped_messages: { type: integer }
        waits_for: { enum: [client, acknowledgements, delivery, null] }
        queue_class: { type: [string, 'null'], description: The first of `queues.classes` that matches the session. }
    Subscription:
      type: object
      properties:
        node: { type: string }
        client_id: { type: string }
        filter: { type: [string, 'null'], description: Null where only the topic is known that it matches. }
        qos: { type: integer }
        connected: { type: boolean }
    Group:
      type: object
      properties:
        group: { type: string, description: '`$share/NAME/FILTER`.' }
        connected: { type: integer }
        away: { type: integer }
        queued_messages: { type: integer, description: What waits for its members; a member of several groups counts in each. }
        members: { type: array, items: { type: string }, description: Client ids of some members. }
    Refusal:
      type: object
      properties:
        node: { type: string }
        at_ms: { type: integer }
        event: { enum: [refused, taken_over, disconnected, publish_denied, subscribe_denied, limit_reached] }
        client_id: { type: string }
        user: { type: string }
        address: { type: [string, 'null'] }
        listener: { type: string }
        version: { type: [string, 'null'] }
        reason_code: { type: integer }
        why: { type: string }
        topic: { type: string }
        times: { type: integer }
    Traced:
      type: object
      properties:
        node: { type: string }
        number: { type: integer, description: 'Without gaps for each node, unless events were forgotten before they were read.' }
        at_ms: { type: integer }
        client_id: { type: string }
        way: { enum: [from_client, to_client, within, none] }
        packet: { type: string, description: The kind of packet; or of event, if `way` is `none`. }
        topic: { type: string }
        what: { type: string, description: What became of it. }
    Retained:
      type: object
      properties:
        topic: { type: string }
        qos: { type: integer }
        payload_bytes: { type: integer }
        expires_at_ms: { type: [integer, 'null'] }
