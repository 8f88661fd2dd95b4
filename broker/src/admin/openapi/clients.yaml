paths:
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

components:
  schemas:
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
