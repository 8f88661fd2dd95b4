paths:
  /users:
    get:
      operationId: listUsers
      summary: the users with connections, and how many `connections` each has to all nodes together; anonymous clients are not counted
      parameters: [{ $ref: '#/components/parameters/After' }, { $ref: '#/components/parameters/Limit' }]
      responses:
        '200':
          description: a page of users
          content: { application/json: { schema: { type: object, properties: { users: { type: array, items: { $ref: '#/components/schemas/User' } }, next: { $ref: '#/components/schemas/Next' }, missing: { $ref: '#/components/schemas/Missing' } } } } }
        default: { $ref: '#/components/responses/Error' }
  /subscriptions:
    get:
      operationId: listSubscriptions
      summary: 'the subscriptions of one client, the clients with exactly one filter, or those who get the messages of a topic'
      description: >-
        Give one of `client_id`, `filter` and `topic`. Of clients that are away, `filter` and `topic` find what is above QoS 0.
      x-exactly-one-of: [client_id, filter, topic]
      parameters:
        - { name: client_id, in: query, schema: { type: string } }
        - name: filter
          in: query
          description: It may begin with `$share/NAME/`.
          schema: { type: string, minLength: 1, pattern: '^(([^/+#]*|\+)/){0,127}([^/+#]*|\+|#)$', not: { pattern: '^\$share(/[^/]*/?|/[+/].*)?$' } }
        - { name: topic, in: query, schema: { type: string, minLength: 1, pattern: '^([^/+#]*/){0,127}[^/+#]*$' } }
        - { $ref: '#/components/parameters/After' }
        - { $ref: '#/components/parameters/Limit' }
      responses:
        '200':
          description: a page of subscriptions
          content: { application/json: { schema: { type: object, properties: { subscriptions: { type: array, items: { $ref: '#/components/schemas/Subscription' } }, next: { $ref: '#/components/schemas/Next' }, missing: { $ref: '#/components/schemas/Missing' } } } } }
        default: { $ref: '#/components/responses/Error' }
  /groups:
    get:
      operationId: listGroups
      summary: 'shared subscriptions: how many members are `connected` and `away`, some of their names, and how many messages wait for them'
      parameters: [{ $ref: '#/components/parameters/After' }, { $ref: '#/components/parameters/Limit' }]
      responses:
        '200':
          description: a page of groups
          content: { application/json: { schema: { type: object, properties: { groups: { type: array, items: { $ref: '#/components/schemas/Group' } }, next: { $ref: '#/components/schemas/Next' }, missing: { $ref: '#/components/schemas/Missing' } } } } }
        default: { $ref: '#/components/responses/Error' }
  /trace:
    get:
      operationId: readTrace
      summary: 'what becomes of the packets of a client, or of the messages whose topic a filter matches'
      description: >-
        Give `client_id`, `filter` or both. It says what was denied and by which rule, who got it, and why it was dropped. Ask again
        within 15 seconds, with the last `next` as `after`, for what follows; the trace ends by itself when nobody asks.
      x-at-least-one-of: [client_id, filter]
      parameters:
        - { name: client_id, in: query, schema: { type: string } }
        - { name: filter, in: query, schema: { type: string, minLength: 1, pattern: '^(([^/+#]*|\+)/){0,127}([^/+#]*|\+|#)$', not: { pattern: '^\$share(/|$)' } } }
        - name: after
          in: query
          description: The `next` of the answer before.
          schema: { type: string, pattern: '^\{("[A-Za-z0-9._-]+":(0|[1-9][0-9]{0,17})(,"[A-Za-z0-9._-]+":(0|[1-9][0-9]{0,17}))*)?\}$' }
      responses:
        '200':
          description: what has happened since the last request
          content: { application/json: { schema: { type: object, properties: { events: { type: array, items: { $ref: '#/components/schemas/Traced' } }, next: { type: string }, missing: { $ref: '#/components/schemas/Missing' } } } } }
        default: { $ref: '#/components/responses/Error' }

components:
  schemas:
    User: { type: object, properties: { user: { type: string }, connections: { type: integer } } }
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
