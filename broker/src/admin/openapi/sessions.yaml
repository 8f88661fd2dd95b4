paths:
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

components:
  schemas:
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
