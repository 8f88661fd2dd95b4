paths:
  /sessions:
    get:
      operationId: listSessions
      summary: the persistent sessions, with what is in their queues and what it waits for
      parameters:
        - { name: search, in: query, description: Only sessions whose client id contains this text., schema: { type: string } }
        - name: sort
          in: query
          description: The largest or the oldest first, among all sessions. One that changes between two pages may be on both, or on neither.
          schema: { enum: [client_id, queued_messages, queued_bytes, dropped_messages, oldest_message_at_ms], default: client_id }
        - { $ref: '#/components/parameters/After' }
        - { $ref: '#/components/parameters/Limit' }
      responses:
        '200':
          description: a page of sessions; `missing` names shards, and if all are missing the answer is 503
          content: { application/json: { schema: { type: object, properties: { sessions: { type: array, items: { $ref: '#/components/schemas/Session' } }, next: { $ref: '#/components/schemas/Next' }, missing: { $ref: '#/components/schemas/Missing' } } } } }
        default: { $ref: '#/components/responses/Error' }
  /sessions/{client_id}:
    parameters: [{ name: client_id, in: path, required: true, schema: { type: string, minLength: 1 } }]
    delete:
      operationId: endSessionByPath
      summary: ends a session
      responses: { '204': { description: it is ended }, default: { $ref: '#/components/responses/Error' } }
  /absent-sessions:
    get:
      operationId: countAbsentSessions
      summary: counts the sessions whose clients have been away for longer than `absent_seconds`; from cluster version 5 on
      parameters:
        - { name: absent_seconds, in: query, required: true, schema: { type: integer, minimum: 0, maximum: 4294967295 } }
        - { name: client_id, in: query, description: A pattern in which `*` stands for any text., schema: { type: string, minLength: 1, maxLength: 256, default: '*' } }
        - { name: as_of, in: query, description: 'The `as_of` of a count: only sessions that it has counted.', schema: { type: integer, minimum: 0, maximum: 9007199254740991 } }
      responses:
        '200':
          description: their number; the answer is 503 unless every shard was searched
          content: { application/json: { schema: { $ref: '#/components/schemas/AbsentSessions' } } }
        default: { $ref: '#/components/responses/Error' }
    delete:
      operationId: deleteAbsentSessions
      summary: deletes a batch of them with their subscriptions and queues, but none whose client has returned; repeat it while `more` is true
      parameters:
        - { name: absent_seconds, in: query, required: true, schema: { type: integer, minimum: 0, maximum: 4294967295 } }
        - { name: client_id, in: query, description: A pattern in which `*` stands for any text., schema: { type: string, minLength: 1, maxLength: 256, default: '*' } }
        - { name: as_of, in: query, description: 'The `as_of` of a count: only sessions that it has counted.', schema: { type: integer, minimum: 0, maximum: 9007199254740991 } }
      responses:
        '200':
          description: so many are deleted
          content: { application/json: { schema: { type: object, properties: { deleted: { type: integer }, more: { type: boolean } } } } }
        default: { $ref: '#/components/responses/Error' }
  /session:
    delete:
      operationId: endSession
      summary: ends a session with its subscriptions and its queue, and disconnects its client
      parameters: [{ name: client_id, in: query, required: true, schema: { type: string } }]
      responses: { '204': { description: it is ended }, default: { $ref: '#/components/responses/Error' } }
  /session/messages:
    get:
      operationId: listSessionMessages
      summary: the messages in a session's queue, the oldest first, with payloads cut at 4 KiB; they stay there
      parameters:
        - { name: client_id, in: query, required: true, schema: { type: string } }
        - { name: after, in: query, description: The `next` of the page before., schema: { type: string, pattern: '^([hb][0-9]{1,19}-[0-9a-f]{16})?$' } }
        - { $ref: '#/components/parameters/Limit' }
        - { name: id, in: query, description: 'Only this message, with its whole payload.', schema: { $ref: '#/components/schemas/SessionMessageId' } }
      responses:
        '200':
          description: a page of messages, which has fewer than `limit` if they are large
          content: { application/json: { schema: { type: object, properties: { messages: { type: array, items: { $ref: '#/components/schemas/SessionMessage' } }, next: { $ref: '#/components/schemas/Next' }, queued_messages: { type: integer, description: In the whole queue. } } } } }
        default: { $ref: '#/components/responses/Error' }
  /session/drop:
    post:
      operationId: dropFirstSessionMessage
      summary: drops the first message of a session's queue, also one in flight; from cluster version 4 on
      parameters:
        - { name: client_id, in: query, required: true, schema: { type: string } }
        - { name: id, in: query, description: Only if the first message is this one; otherwise the answer is 409., schema: { $ref: '#/components/schemas/SessionMessageId' } }
      responses:
        '200':
          description: it is dropped
          content: { application/json: { schema: { type: object, properties: { dropped: { type: integer, minimum: 0, maximum: 1, description: 0 if the queue was empty. } } } } }
        default: { $ref: '#/components/responses/Error' }
  /session/purge:
    post:
      operationId: purgeSession
      summary: drops all messages of a session's queue; its subscriptions stay; from cluster version 4 on
      parameters: [{ name: client_id, in: query, required: true, schema: { type: string } }]
      responses:
        '200':
          description: they are dropped
          content: { application/json: { schema: { type: object, properties: { purged: { type: [integer, 'null'], description: Their number; null if it was lost in a change of the leader. } } } } }
        default: { $ref: '#/components/responses/Error' }

components:
  schemas:
    Session:
      type: object
      properties:
        client_id: { type: string }
        connected: { type: boolean }
        session_expiry_seconds: { type: integer }
        expires_at_ms: { type: [integer, 'null'], description: 'When it expires; null while its client is connected, or if it never does.' }
        subscriptions: { type: integer }
        queued_messages: { type: integer }
        queued_bytes: { type: integer }
        oldest_message_at_ms: { type: [integer, 'null'], description: 'When the oldest message in its queue was stored: milliseconds since 1970, to two seconds.' }
        dropped_messages: { type: integer, description: 'Lost to a full queue, or dropped by an administrator.' }
        waits_for: { enum: [client, acknowledgements, delivery, null], description: 'The `client`, which is away, its `acknowledgements`, or only the `delivery`.' }
        queue_class: { type: [string, 'null'], description: The first of `queues.classes` that matches the session. }
    AbsentSessions:
      type: object
      properties:
        count: { type: integer }
        queued_messages: { type: integer }
        queued_bytes: { type: integer, description: A message counts for each queue that has it. }
        examples: { type: array, items: { type: string }, description: Up to five of their client ids. }
        as_of: { type: integer, description: "The time of the count, by the cluster's clock." }
    SessionOfNode:
      type: object
      # A leader of an older release does not tell `expires_at_ms`.
      required: [node, client_id, connected, session_expiry_seconds, subscriptions, queued_messages, queued_bytes, oldest_message_at_ms, dropped_messages, waits_for, queue_class]
      properties:
        node: { type: string, description: The leader of its shard. }
        client_id: { type: string }
        connected: { type: boolean }
        session_expiry_seconds: { type: integer }
        expires_at_ms: { type: [integer, 'null'], description: 'When it expires; null while its client is connected, or if it never does.' }
        subscriptions: { type: integer }
        queued_messages: { type: integer }
        queued_bytes: { type: integer }
        oldest_message_at_ms: { type: [integer, 'null'], description: 'When the oldest message in its queue was stored: milliseconds since 1970, to two seconds.' }
        dropped_messages: { type: integer, description: 'Lost to a full queue, or dropped by an administrator.' }
        waits_for: { enum: [client, acknowledgements, delivery, null], description: 'The `client`, which is away, its `acknowledgements`, or only the `delivery`.' }
        queue_class: { type: [string, 'null'], description: The first of `queues.classes` that matches the session. }
    SessionMessageId: { type: string, pattern: '^[hb][0-9]{1,19}-[0-9a-f]{16}$', description: A message gets a new one when its turn comes near. }
    SessionMessage:
      type: object
      description: A `Message` in a session's queue, with the QoS and the RETAIN flag that it is sent with.
      properties:
        id: { $ref: '#/components/schemas/SessionMessageId' }
        in_flight: { type: boolean, description: 'It may have been sent, and is not acknowledged.' }
        topic: { type: string }
        qos: { type: integer }
        retain: { type: boolean }
        publisher: { type: string, description: Its client id; empty if it has none. }
        at_ms: { type: [integer, 'null'], description: When it arrived or was stored; null if that is unknown. }
        expires_at_ms: { type: [integer, 'null'] }
        payload_bytes: { type: integer }
        payload: { type: [string, 'null'], description: If it is UTF-8 without control characters other than tab and line breaks. }
        payload_base64: { type: [string, 'null'], description: Otherwise. }
        truncated: { type: boolean, description: Only the beginning of the payload is here. }
        properties: { $ref: '#/components/schemas/MessageProperties' }
