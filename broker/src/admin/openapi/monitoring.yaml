paths:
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

components:
  schemas:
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
