paths:
  /health:
    get:
      operationId: getHealth
      summary: 'always 200; whether the cluster is healthy: `status`, `summary`, and `findings`, each with its `next_step`'
      responses:
        '200': { description: the verdict, content: { application/json: { schema: { $ref: '#/components/schemas/Health' } } } }
        default: { $ref: '#/components/responses/Error' }
  /history:
    get:
      operationId: getHistory
      summary: clients, rates and queued messages of the last `seconds`, in at most 360 `points`, oldest first
      parameters: [{ name: seconds, in: query, schema: { type: integer, minimum: 1, maximum: 86400, default: 3600 } }]
      responses:
        '200':
          description: a point for each step since the first that a node remembers
          content: { application/json: { schema: { type: object, properties: { step_seconds: { type: integer }, points: { type: array, items: { $ref: '#/components/schemas/HistoryPoint' } }, missing: { $ref: '#/components/schemas/Missing' } } } } }
        default: { $ref: '#/components/responses/Error' }
  /events:
    get:
      operationId: listEvents
      summary: 'what has happened, newest first: lost nodes, reloads, actions of administrators, dropped messages'
      parameters:
        - { name: seconds, in: query, description: Only those of this last time., schema: { type: integer, minimum: 1, maximum: 4294967295 } }
        - { name: kind, in: query, schema: { $ref: '#/components/schemas/EventKind' } }
        - { $ref: '#/components/parameters/After' }
        - { $ref: '#/components/parameters/Limit' }
      responses:
        '200':
          description: a page
          content: { application/json: { schema: { type: object, properties: { events: { type: array, items: { $ref: '#/components/schemas/ClusterEvent' } }, next: { $ref: '#/components/schemas/Next' }, missing: { $ref: '#/components/schemas/Missing' } } } } }
        default: { $ref: '#/components/responses/Error' }
  /node:
    get:
      operationId: getNode
      summary: this node alone, even without a majority; whether it is `ready`, whose data its volume has, and the state of its `storage`
      responses: { '200': { description: this node, content: { application/json: { schema: { $ref: '#/components/schemas/Node' } } } }, default: { $ref: '#/components/responses/Error' } }
  /nodes:
    get:
      operationId: listNodes
      summary: 'the figures of each node: `ready`, `clients`, `messages_received`, `messages_sent`, `messages_dropped`, `queued_messages`, `memory_bytes` and others, counted since its start'
      responses:
        '200':
          description: all nodes
          content: { application/json: { schema: { type: object, properties: { nodes: { type: array, items: { $ref: '#/components/schemas/Figures' } }, next: { $ref: '#/components/schemas/Next' }, missing: { $ref: '#/components/schemas/Missing' } } } } }
        default: { $ref: '#/components/responses/Error' }

components:
  schemas:
    Health:
      type: object
      properties:
        status: { enum: [ok, warning, critical, unknown], description: Unknown without a majority. }
        summary: { type: string }
        node: { type: string, description: The node that answers. }
        by_majority: { type: boolean, description: 'It, or a node that it reaches, has contact with a majority.' }
        totals:
          type: object
          description: Each is null if it is unknown.
          properties:
            clients: { type: [integer, 'null'] }
            sessions: { type: [integer, 'null'] }
            queued_messages: { type: [integer, 'null'], description: In the queues of sessions. }
            retained_messages: { type: [integer, 'null'], description: Without those of the probe. }
        nodes: { type: array, items: { type: object, properties: { name: { type: string }, state: { enum: [active, joining, catching_up, draining, leaving, not_ready, unreachable, unknown] } } } }
        findings: { type: array, description: The worst first., items: { $ref: '#/components/schemas/Finding' } }
        missing: { $ref: '#/components/schemas/Missing' }
    Finding:
      type: object
      properties:
        kind:
          enum: [no_majority, not_ready, restoring, node_unreachable, node_silent, node_draining, node_catching_up, node_not_ready, shards_without_leader,
            under_replicated, reload_failed, storage_filling, storage_full, storage_unavailable, storage_failed, replica_damaged, memory_scarce,
            probe_lost, backlog_growing, queue_full, client_id_fight, storage_size_unknown, clients_waiting,
            certificate_expired, certificate_not_yet_valid, certificate_expiring, connections_refused, probe_unanswered]
        severity: { enum: [warning, critical] }
        what: { type: string }
        next_step: { type: string }
        node: { type: [string, 'null'] }
        client_id: { type: [string, 'null'] }
        queue: { type: [string, 'null'], description: A message queue. }
    HistoryPoint:
      type: object
      description: The figures are null if no node remembers the step.
      properties:
        at_ms: { type: integer, description: The end of the step. }
        complete: { type: boolean, description: 'False if the share of a node is lacking, because it is down or has started since.' }
        clients: { type: [integer, 'null'] }
        received_per_second: { type: [number, 'null'], description: Messages from clients. }
        sent_per_second: { type: [number, 'null'] }
        dropped_per_second: { type: [number, 'null'], description: 'Without those that expire in a queue, or that a message queue drops.' }
        refused_per_second: { type: [number, 'null'], description: CONNECT packets. }
        bytes_received_per_second: { type: [number, 'null'] }
        bytes_sent_per_second: { type: [number, 'null'] }
        queued_messages: { type: [integer, 'null'], description: In the queues of sessions; null if a shard is lacking. }
    EventKind:
      enum: [node_started, node_lost, node_back, majority_lost, majority_back, member_joined, member_left, drain, version_raised, reload, reload_failed,
        admin_action, admin_denied, messages_dropped, storage, memory, probe_lost]
    ClusterEvent:
      type: object
      properties:
        id: { type: string, description: It stays the same while `times` grows. }
        at_ms: { type: integer, description: When it happened last. }
        first_at_ms: { type: integer }
        node: { type: string, description: The node that it is about. }
        seen_by: { type: string, description: The node that has recorded it. }
        kind: { $ref: '#/components/schemas/EventKind' }
        severity: { enum: [info, warning, critical] }
        what: { type: string }
        times: { type: integer, description: 'How often; for `messages_dropped`, how many messages.' }
    Storage: { type: object, properties: { state: { enum: [healthy, full, short, failed] }, reason: { type: string } } }
    Space:
      type: object
      description: Absent without a store.
      properties:
        size_bytes: { type: integer, description: '0: unknown.' }
        used_bytes: { type: integer }
        free_bytes: { type: integer }
        live_bytes: { type: integer, description: 'Sessions, queued and retained messages.' }
        fill_percent: { type: integer, description: 'At 100, the first message is dropped or refused.' }
    Outlook:
      type: object
      description: What happens when the store is 100 % full. Absent without a store.
      properties:
        cause: { enum: [queues, over_limit, foreign_data, dead_rows, own_data], description: 'What decides `fill_percent`. `over_limit`: shards have moved in or were restored, or the store has shrunk.' }
        when_full: { enum: [dropped, refused, dropped or refused], description: What happens to messages then. }
        seconds_until_full: { type: [integer, 'null'], description: At the recent rate; null unless the queues grow. }
        largest_queues:
          type: array
          description: Up to five. Sessions are among them once the store is a quarter full.
          items:
            type: object
            properties:
              kind: { enum: [session, message_queue] }
              name: { type: string }
              bytes: { type: integer }
              overflow: { enum: [drop_oldest, drop_newest, refuse] }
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
        outlook: { $ref: '#/components/schemas/Outlook' }
        memory_scarce: { type: boolean, description: Present if memory was scarce within the last minute. }
        last_overflow: { $ref: '#/components/schemas/Overflow' }
        faults:
          type: array
          description: Its findings about certificates, refused connections and its probe. Left out if there are none.
          items:
            type: object
            properties:
              kind: { enum: [certificate_expired, certificate_not_yet_valid, certificate_expiring, connections_refused, probe_unanswered] }
              severity: { enum: [warning, critical] }
              what: { type: string }
              next_step: { type: string }
    Figures:
      type: object
      required: [node, at_ms, version, ready, not_ready, storage, listeners, clients, messages_received, messages_sent, messages_dropped, bytes_received, bytes_sent, connects_refused, queued_messages, retained_messages, memory_bytes, memory_limit_bytes]
      properties:
        node: { type: string }
        at_ms: { type: integer, description: When they were read. }
        version: { type: string }
        ready: { type: boolean }
        not_ready: { type: string, description: Why not. }
        draining: { type: boolean, description: It drains or has drained. Left out otherwise. }
        storage: { $ref: '#/components/schemas/Storage' }
        space: { $ref: '#/components/schemas/Space' }
        outlook: { $ref: '#/components/schemas/Outlook' }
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
