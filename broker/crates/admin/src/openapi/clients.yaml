paths:
  /clients:
    get:
      operationId: listClients
      summary: the connected clients with their traffic, by client id or with the largest value of `sort` first
      parameters:
        - { name: search, in: query, description: 'A part of the client id or user, or the address.', schema: { type: string } }
        - name: sort
          in: query
          description: A client whose value changes between two pages may be on both, or on neither.
          schema:
            type: string
            enum: [client_id, received_per_second, bytes_received_per_second, sent_per_second, bytes_sent_per_second, waiting, subscriptions, connected_at_ms]
            default: client_id
        - { $ref: '#/components/parameters/Scope' }
        - { $ref: '#/components/parameters/After' }
        - { $ref: '#/components/parameters/Limit' }
      responses:
        '200':
          description: a page of clients
          content: { application/json: { schema: { type: object, properties: { clients: { type: array, items: { $ref: '#/components/schemas/Client' } }, next: { $ref: '#/components/schemas/Next' }, missing: { $ref: '#/components/schemas/Missing' } } } } }
        default: { $ref: '#/components/responses/Error' }
  /client:
    get:
      operationId: describeClient
      summary: 'what is known of a client id: its connection, its persistent session, its last disconnect and its refusals'
      parameters: [{ name: client_id, in: query, required: true, schema: { type: string } }]
      responses:
        '200': { description: what is known, content: { application/json: { schema: { $ref: '#/components/schemas/KnownClient' } } } }
        default: { $ref: '#/components/responses/Error' }
    delete:
      operationId: disconnectClient
      summary: disconnects a client (0x98); its session continues
      parameters: [{ name: client_id, in: query, required: true, schema: { type: string } }, { $ref: '#/components/parameters/Scope' }]
      responses: { '204': { description: it is disconnected }, default: { $ref: '#/components/responses/Error' } }
  /clients/{client_id}:
    parameters: [{ name: client_id, in: path, required: true, schema: { type: string, minLength: 1 } }]
    get:
      operationId: describeClientByPath
      summary: the same as `GET /client`
      responses:
        '200': { description: what is known, content: { application/json: { schema: { $ref: '#/components/schemas/KnownClient' } } } }
        default: { $ref: '#/components/responses/Error' }
    delete:
      operationId: disconnectClientByPath
      summary: the same as `DELETE /client`
      parameters: [{ $ref: '#/components/parameters/Scope' }]
      responses: { '204': { description: it is disconnected }, default: { $ref: '#/components/responses/Error' } }
  /clients/{client_id}/subscriptions:
    parameters: [{ name: client_id, in: path, required: true, schema: { type: string, minLength: 1 } }]
    get:
      operationId: listClientSubscriptions
      summary: all subscriptions of a connected client, without pages; 404 if it is not connected
      parameters: [{ $ref: '#/components/parameters/Scope' }]
      responses:
        '200':
          description: its subscriptions
          content: { application/json: { schema: { type: object, properties: { subscriptions: { type: array, items: { type: object, properties: { filter: { type: string }, qos: { type: integer } } } } } } } }
        default: { $ref: '#/components/responses/Error' }
  /refusals:
    get:
      operationId: listRefusals
      summary: what clients were refused last on any node, newest first, one for each client, address and reason
      parameters:
        - { name: client_id, in: query, schema: { type: string } }
        - { name: address, in: query, schema: { anyOf: [{ type: string, format: ipv4 }, { type: string, format: ipv6 }] } }
        - { name: search, in: query, description: 'A part of the client id, user, topic or reason, or the address.', schema: { type: string } }
        - { $ref: '#/components/parameters/After' }
        - { $ref: '#/components/parameters/Limit' }
      responses:
        '200':
          description: a page of refusals, which may be short although another follows
          content: { application/json: { schema: { type: object, properties: { refusals: { type: array, items: { $ref: '#/components/schemas/Refusal' } }, next: { $ref: '#/components/schemas/Next' }, missing: { $ref: '#/components/schemas/Missing' } } } } }
        default: { $ref: '#/components/responses/Error' }

components:
  schemas:
    KnownClient:
      type: object
      properties:
        client_id: { type: string }
        client: { anyOf: [{ type: 'null' }, { $ref: '#/components/schemas/Client' }] }
        session:
          description: Null if there is no persistent session, or if `missing` names its shard.
          anyOf: [{ type: 'null' }, { $ref: '#/components/schemas/SessionOfNode' }]
        last_disconnect: { anyOf: [{ type: 'null' }, { $ref: '#/components/schemas/LastDisconnect' }] }
        refusals: { type: array, items: { $ref: '#/components/schemas/Refusal' } }
        missing: { $ref: '#/components/schemas/Missing' }
    LastDisconnect:
      type: object
      properties:
        node: { type: string }
        at_ms: { type: integer }
        event: { enum: [left, taken_over, disconnected] }
        reason_code: { type: integer }
        why: { type: string }
        address: { type: [string, 'null'] }
        user: { type: [string, 'null'] }
    Client:
      type: object
      description: >-
        Counts are of this connection, and rates of its last five to ten seconds. "Received" is by the broker. The properties from
        `connected_at_ms` on are null for a client of a node with an older release.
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
        connected_at_ms: { type: [integer, 'null'], description: To a tenth of a second. }
        keep_alive_seconds: { type: [integer, 'null'], description: '0: none.' }
        will_topic: { type: [string, 'null'], description: 'Its first 1,024 bytes; null without a will.' }
        messages_received: { type: [integer, 'null'], description: 'PUBLISH packets, also denied and dropped ones.' }
        bytes_received: { type: [integer, 'null'], description: Of all MQTT packets. }
        messages_sent: { type: [integer, 'null'] }
        bytes_sent: { type: [integer, 'null'] }
        received_per_second: { type: [number, 'null'] }
        bytes_received_per_second: { type: [number, 'null'] }
        sent_per_second: { type: [number, 'null'] }
        bytes_sent_per_second: { type: [number, 'null'] }
    Refusal:
      type: object
      properties:
        node: { type: string, description: Where it happened last. }
        nodes: { type: array, items: { type: string }, description: Where it has happened. }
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
        times: { type: integer, description: 'On all nodes. Denied packets of one connection count once a second.' }
