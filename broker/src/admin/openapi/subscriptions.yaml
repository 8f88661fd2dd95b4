paths:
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
