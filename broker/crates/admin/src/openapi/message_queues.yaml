paths:
  /message-queues:
    get:
      operationId: listMessageQueues
      summary: all message queues, each as below
      responses:
        '200':
          description: the queues
          content: { application/json: { schema: { type: object, properties: { queues: { type: array, items: { $ref: '#/components/schemas/MessageQueue' } } } } } }
        default: { $ref: '#/components/responses/Error' }
  /message-queues/{name}:
    parameters: [{ $ref: '#/components/parameters/QueueName' }]
    get:
      operationId: getMessageQueue
      summary: 'a message queue with its figures'
      description: >-
        It has its `declaration`, `ready` (if not, the `reason`), `backlog`, `oldest_age_seconds`, `members`, `seconds_until_full`, other
        figures, and those of its `groups`. All figures are `null` while a partition does not answer.
      responses:
        '200':
          description: the queue
          content: { application/json: { schema: { $ref: '#/components/schemas/MessageQueue' } } }
        default: { $ref: '#/components/responses/Error' }
    put:
      operationId: declareMessageQueue
      summary: 'declares or changes it: `{"filters": ["orders/#"], "groups": [{"name": "billing"}]}`'
      description: >-
        It waits up to five seconds until the queue is ready. 409 if it has another `owner`, if `partitions` or `dead_letters` would
        change, or if `keep` with a history or a group with a backlog is left out without `discard=true`.
      parameters: [{ $ref: '#/components/parameters/Discard' }]
      requestBody:
        required: true
        content: { application/json: { schema: { $ref: '#/components/schemas/Declaration' }, example: { filters: ['orders/#'], groups: [{ name: billing }] } } }
      responses:
        '200':
          description: the queue
          content: { application/json: { schema: { $ref: '#/components/schemas/MessageQueue' } } }
        default: { $ref: '#/components/responses/Error' }
    delete:
      operationId: deleteMessageQueue
      summary: deletes it; 409 if it holds messages without `discard=true`, or is the dead-letter queue of a group
      parameters: [{ $ref: '#/components/parameters/Discard' }]
      responses: { '204': { description: it is deleted }, default: { $ref: '#/components/responses/Error' } }
  /message-queues/{name}/backlog:
    parameters: [{ $ref: '#/components/parameters/QueueName' }]
    get:
      operationId: getMessageQueueBacklog
      summary: '`backlog`: the messages that wait or are in flight, for the `metrics-api` trigger of KEDA; 503 while that is unknown'
      parameters: [{ $ref: '#/components/parameters/Group' }]
      responses:
        '200':
          description: the backlog
          content: { application/json: { schema: { type: object, properties: { backlog: { type: integer } } } } }
        default: { $ref: '#/components/responses/Error' }
  /message-queues/{name}/messages:
    parameters: [{ $ref: '#/components/parameters/QueueName' }]
    get:
      operationId: readMessageQueue
      summary: 'the `messages` that it keeps, or that a group has not finished; they stay'
      description: >-
        `since` is a duration (`1h`), an RFC 3339 time, an id, `earliest` or `latest`. `next`, given as `after`, continues without gap or
        repetition, also with messages that come later; `more` says that there are some already. 410 if the position is gone.
      parameters:
        - { $ref: '#/components/parameters/Group' }
        - { name: since, in: query, description: Ignored with `after`., schema: { anyOf: [{ $ref: '#/components/schemas/QueuePosition' }, { const: '' }], default: earliest } }
        - { $ref: '#/components/parameters/After' }
        - { $ref: '#/components/parameters/Limit' }
      responses:
        '200':
          description: a page of about 1 MiB at most, which may be short or empty although more follow
          content: { application/json: { schema: { type: object, properties: { messages: { type: array, items: { $ref: '#/components/schemas/QueuedMessage' } }, next: { type: string }, more: { type: boolean } } } } }
        default: { $ref: '#/components/responses/Error' }
  /message-queues/{name}/purge:
    parameters: [{ $ref: '#/components/parameters/QueueName' }]
    post:
      operationId: purgeMessageQueue
      summary: removes the backlog of a group, or else all messages; `purged` counts them
      parameters: [{ $ref: '#/components/parameters/Group' }]
      responses:
        '200':
          description: they are removed
          content: { application/json: { schema: { type: object, properties: { purged: { type: integer } } } } }
        default: { $ref: '#/components/responses/Error' }
  /message-queues/{name}/redrive:
    parameters: [{ $ref: '#/components/parameters/QueueName' }]
    post:
      operationId: redriveMessageQueue
      summary: 'moves the messages of a dead-letter queue back to the groups where they failed'
      description: >-
        It works for two seconds at most, and answers `redriven` and `remaining`. Repeat it with the answer's `until` while some remain.
        Those whose group is gone stay.
      parameters: [{ name: until, in: query, description: 'The `until` of the answer before, unchanged. Leaves dead letters that came after the first request.', schema: { type: string } }]
      responses:
        '200':
          description: how far it is
          content: { application/json: { schema: { type: object, properties: { redriven: { type: integer }, remaining: { type: integer }, until: { type: string } } } } }
        default: { $ref: '#/components/responses/Error' }
  /message-queues/{name}/groups/{group}/seek:
    parameters:
      - { $ref: '#/components/parameters/QueueName' }
      - { name: group, in: path, required: true, example: billing, schema: { $ref: '#/components/schemas/QueueGroupName' } }
    post:
      operationId: seekMessageQueueGroup
      summary: 'sets the position of a group: `{"to": "1h"}`, or any other value of `since`. `discard` gives up the unfinished messages before it; the default is false for an id, otherwise true'
      requestBody: { required: true, content: { application/json: { schema: { type: object, additionalProperties: false, properties: { to: { $ref: '#/components/schemas/QueuePosition' }, discard: { type: [boolean, 'null'] } } } } } }
      responses:
        '200':
          description: the queue
          content: { application/json: { schema: { $ref: '#/components/schemas/MessageQueue' } } }
        default: { $ref: '#/components/responses/Error' }

components:
  parameters:
    QueueName: { name: name, in: path, required: true, example: orders, schema: { type: string, pattern: '^[A-Za-z0-9][A-Za-z0-9._-]{0,319}$' } }
  schemas:
    Figure: { type: [integer, 'null'], description: Null while a partition does not answer. }
    QueueGroupName: { type: string, minLength: 1, maxLength: 64, pattern: '^[^/+#\x00-\x1f\x7f-\x9f]+$', description: Up to 64 bytes. Members subscribe to `$share/NAME/FILTER`. }
    QueuePosition:
      type: string
      anyOf:
        - { pattern: '^(earliest|latest|([0-9]{1,19}[smhd])+|[0-9a-f]{16}-(0|[1-9][0-9]{0,3})-(0|[1-9][0-9]{0,18}))$' }
        - { format: date-time, pattern: '^[0-8][0-9]{3}-' }
    Declaration:
      type: object
      description: A key that is null counts as left out.
      required: []
      additionalProperties: false
      oneOf:
        - { required: [filters], properties: { filters: { type: array, minItems: 1 }, dead_letters: { enum: [false, null] } } }
        - required: [dead_letters]
          properties:
            dead_letters: { const: true }
            filters: { maxItems: 0 }
            groups: { items: { properties: { dead_letter_queue: { type: 'null' } } } }
          anyOf:
            - { properties: { messages_max: { type: 'null' }, bytes_max: { type: 'null' } } }
            - { required: [overflow], properties: { overflow: { enum: [drop_oldest, drop_newest] } } }
      properties:
        filters:
          type: [array, 'null']
          maxItems: 16
          description: At least one, or none with `dead_letters`. Each has up to 512 bytes.
          items:
            type: string
            minLength: 1
            maxLength: 512
            pattern: '^(([^/+#\x00-\x1f\x7f-\x9f]*|\+)/){0,127}([^/+#\x00-\x1f\x7f-\x9f]*|\+|#)$'
            not: { pattern: '^\$(share$|share/|dead/)' }
        dead_letters: { type: [boolean, 'null'], default: false, description: 'It stores the dead letters of other queues, and refuses none. Cannot change.' }
        owner: { type: [string, 'null'], minLength: 1, maxLength: 400, description: 'Who manages it, in up to 400 bytes; a declaration with another owner is refused.' }
        partitions: { type: [integer, 'null'], minimum: 1, maximum: 16, description: 'Cannot change. If left out: as it is, or 4.' }
        store_qos0: { type: [boolean, 'null'], default: true }
        messages_max: { type: [integer, 'null'], minimum: 1, maximum: 1000000000000000, description: 'Each partition gets an equal share, of at least one. Null: what the disk holds.' }
        bytes_max: { type: [integer, 'null'], minimum: 1, maximum: 1000000000000000, description: Likewise. }
        overflow: { enum: [refuse, drop_oldest, drop_newest, null], default: refuse }
        keep:
          type: [object, 'null']
          additionalProperties: false
          description: What stays for replay after all groups have acknowledged it.
          properties:
            seconds: { type: [integer, 'null'], minimum: 0, maximum: 4294967295 }
            bytes: { type: [integer, 'null'], minimum: 0, maximum: 1000000000000000 }
        groups:
          type: [array, 'null']
          maxItems: 16
          uniqueItems: true
          description: Each has a name of its own.
          items:
            type: object
            required: [name]
            additionalProperties: false
            properties:
              name: { $ref: '#/components/schemas/QueueGroupName' }
              order: { enum: [topic, none, null], default: topic }
              ack_timeout_seconds: { type: [integer, 'null'], minimum: 1, maximum: 86400, default: 30 }
              prefetch: { type: [integer, 'null'], minimum: 1, maximum: 1024, description: 'Messages in flight from each partition to one member. Left out, it follows the pace of each member; before cluster version 5 it is 32.' }
              adaptive_prefetch: { type: [boolean, 'null'], description: 'Answers have it, beside a `prefetch` of 32, if `prefetch` was left out. It has no effect beside another number.' }
              metadata: { type: [boolean, 'null'], default: false, description: 'MQTT 5.0 members get the user properties `queue-message-id`, `queue-stored-at-ms`, `queue-publisher` and `queue-attempt`. Needs cluster version 5.' }
              deliveries_max: { type: [integer, 'null'], minimum: 1, maximum: 1000, default: 5, description: Failed deliveries until a message moves to the dead-letter queue. }
              dead_letter_queue: { type: [string, 'null'], description: A queue with `dead_letters`. }
    MessageQueue:
      type: object
      properties:
        name: { type: string }
        declaration: { $ref: '#/components/schemas/Declaration' }
        ready: { type: boolean, description: It stores every matching message from now on. }
        reason: { type: [string, 'null'], description: Why not. }
        full: { type: [boolean, 'null'], description: 'Some partition has no room for further messages, so `overflow` decides.' }
        backlog: { $ref: '#/components/schemas/Figure' }
        messages: { $ref: '#/components/schemas/Figure' }
        bytes: { $ref: '#/components/schemas/Figure' }
        oldest_age_seconds: { type: [integer, 'null'], description: Also null without a backlog. }
        members: { $ref: '#/components/schemas/Figure' }
        seconds_until_full: { type: [integer, 'null'], description: Of the first partition to be full; also null if none grows. }
        refused: { $ref: '#/components/schemas/Figure' }
        dropped: { $ref: '#/components/schemas/Figure' }
        expired: { $ref: '#/components/schemas/Figure' }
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
        id: { type: string, description: No other message ever has it. From cluster version 5 on a dead letter keeps its id and its time. }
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
