paths:
  /topics:
    get:
      operationId: listTopics
      summary: one level of the topic tree, with the latest message and the rate of each topic
      description: >-
        Has the topics with a retained message, and those that were published to without RETAIN since their nodes started. A page may be
        shorter than `limit` although another follows.
      parameters:
        - { name: prefix, in: query, description: Empty for the root; otherwise it ends with `/`., schema: { type: string, default: '', pattern: '^([^+#/]*/){0,127}$' } }
        - { $ref: '#/components/parameters/After' }
        - { $ref: '#/components/parameters/Limit' }
      responses:
        '200':
          description: a page of levels, ordered by name
          content:
            application/json:
              schema:
                type: object
                properties:
                  topics: { type: array, items: { $ref: '#/components/schemas/TopicLevel' } }
                  next: { $ref: '#/components/schemas/Next' }
                  missing: { $ref: '#/components/schemas/Missing' }
                  complete: { type: boolean, description: 'False if topics may be lacking: something is missing, or a worker has forgotten topics or sampled a flood.' }
        default: { $ref: '#/components/responses/Error' }
  /topics/busiest:
    get:
      operationId: listBusiestTopics
      summary: the topics with the highest rates in the last 5 to 10 seconds
      parameters:
        - { name: sort, in: query, schema: { enum: [messages_per_second, bytes_per_second], default: messages_per_second } }
        - { $ref: '#/components/parameters/Limit' }
      responses:
        '200':
          description: the busiest first
          content:
            application/json:
              schema:
                type: object
                properties:
                  topics:
                    type: array
                    items:
                      type: object
                      properties:
                        topic: { type: string }
                        messages_per_second: { type: number }
                        bytes_per_second: { type: number, description: Of the payloads. }
                  missing: { $ref: '#/components/schemas/Missing' }
        default: { $ref: '#/components/responses/Error' }
  /topics/counts:
    get:
      operationId: countTopics
      summary: the number and the rate of the topics below a prefix, and below each of its branches
      parameters:
        - { name: prefix, in: query, description: Empty for the root; otherwise it ends with `/`., schema: { type: string, default: '', pattern: '^([^+#/]*/){0,127}$' } }
        - { $ref: '#/components/parameters/After' }
        - { $ref: '#/components/parameters/Limit' }
      responses:
        '200':
          description: a page, ordered by name
          content:
            application/json:
              schema:
                type: object
                properties:
                  branches: { type: array, items: { type: object, properties: { name: { type: string }, below: { $ref: '#/components/schemas/TopicCount' } } } }
                  total: { $ref: '#/components/schemas/TopicCount' }
                  next: { $ref: '#/components/schemas/Next' }
                  missing: { $ref: '#/components/schemas/Missing' }
                  complete: { type: boolean, description: 'False if topics may be lacking, as in the tree, or because not all were read in time.' }
        default: { $ref: '#/components/responses/Error' }
  /topics/search:
    get:
      operationId: searchTopics
      summary: the topics whose name contains the text, in upper or lower case
      description: A filter with wildcards finds the matching topics below the levels that precede its first wildcard, and reads only these.
      parameters:
        - { name: text, in: query, schema: { type: string, default: '' } }
        - { $ref: '#/components/parameters/After' }
        - { $ref: '#/components/parameters/Limit' }
      responses:
        '200':
          description: a page, ordered by name
          content:
            application/json:
              schema:
                type: object
                properties:
                  topics: { type: array, items: { type: object, properties: { topic: { type: string }, retained: { type: boolean } } } }
                  count: { type: integer, description: Of all pages. }
                  next: { $ref: '#/components/schemas/Next' }
                  missing: { $ref: '#/components/schemas/Missing' }
                  complete: { type: boolean, description: 'False if topics may be lacking, as in the tree, or because not all were read in time.' }
        default: { $ref: '#/components/responses/Error' }
  /topic:
    get:
      operationId: getTopic
      summary: the latest message, the retained message and the rate of a topic
      parameters: [{ name: topic, in: query, required: true, schema: { $ref: '#/components/schemas/TopicName' } }]
      responses:
        '200':
          description: what is known; `latest` is cut at 16 KiB, and `retained` is whole
          content:
            application/json:
              schema:
                type: object
                properties:
                  topic: { type: string }
                  latest: { anyOf: [{ $ref: '#/components/schemas/Message' }, { type: 'null' }] }
                  retained: { anyOf: [{ $ref: '#/components/schemas/Message' }, { type: 'null' }] }
                  messages_per_second: { type: number }
                  missing: { $ref: '#/components/schemas/Missing' }
        default: { $ref: '#/components/responses/Error' }
  /retained:
    get:
      operationId: listRetained
      summary: the retained messages that match the filter (`#` if there is none)
      parameters:
        - { name: filter, in: query, schema: { $ref: '#/components/schemas/RetainedFilter' } }
        - { $ref: '#/components/parameters/After' }
        - { $ref: '#/components/parameters/Limit' }
      responses:
        '200':
          description: a page of messages
          content: { application/json: { schema: { type: object, properties: { retained: { type: array, items: { $ref: '#/components/schemas/Retained' } }, next: { $ref: '#/components/schemas/Next' } } } } }
        default: { $ref: '#/components/responses/Error' }
    post:
      operationId: storeRetained
      summary: 'stores up to 1000 retained messages and delivers them to no present subscriber: `{"retained": [{"topic": "a", "payload": "BASE64", "qos": 1}]}`'
      description: After 503 some may be stored.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              properties:
                retained:
                  type: array
                  maxItems: 1000
                  items:
                    type: object
                    additionalProperties: false
                    required: [topic, payload]
                    properties:
                      topic: { type: string, minLength: 1, maxLength: 65535, pattern: '^(?!\$SYS(/|$))[^+#/\x00]*(/[^+#/\x00]*){0,127}$' }
                      payload: { type: string, minLength: 4, pattern: &base64 '^([A-Za-z0-9+/]{4})*([A-Za-z0-9+/][AQgw]==|[A-Za-z0-9+/]{2}[AEIMQUYcgkosw048]=)?$' }
                      qos: { enum: [0, 1, 2] }
                      properties: { type: string, pattern: *base64, description: 'Base64 of their MQTT 5.0 encoding, without the length.', examples: [AQE=] }
                      expiry_seconds: { type: [integer, 'null'], minimum: 0, maximum: 4294967295 }
      responses: { '204': { description: all are stored }, default: { $ref: '#/components/responses/Error' } }
    delete:
      operationId: deleteMatchingRetained
      summary: deletes retained messages that match the filter, and tells no subscriber; repeat it while `more` is true
      description: The messages of the broker's probe are never deleted. After 503 some may be deleted; the error says how many at least.
      parameters: [{ name: filter, in: query, required: true, schema: { $ref: '#/components/schemas/RetainedFilter' } }]
      responses:
        '200':
          description: how many this request has deleted, and whether more may be left
          content: { application/json: { schema: { type: object, properties: { deleted: { type: integer }, more: { type: boolean } } } } }
        default: { $ref: '#/components/responses/Error' }
  /retained-count:
    get:
      operationId: countRetained
      summary: the number of retained messages that match the filter (`#` if there is none), without those of the broker's probe
      parameters: [{ name: filter, in: query, schema: { $ref: '#/components/schemas/RetainedFilter' } }]
      responses:
        '200':
          description: every shard has answered
          content: { application/json: { schema: { type: object, properties: { count: { type: integer } } } } }
        default: { $ref: '#/components/responses/Error' }
  /retained/{topic}:
    parameters: [{ name: topic, in: path, required: true, example: status, schema: { $ref: '#/components/schemas/TopicName' } }]
    get:
      operationId: getRetainedPayload
      summary: 'the payload of a retained message; percent-encode the topic: `a%2Fb`'
      responses: { '200': { description: the payload, content: { application/octet-stream: {} } }, default: { $ref: '#/components/responses/Error' } }
    delete:
      operationId: deleteRetained
      summary: deletes a retained message
      responses: { '204': { description: there is none any more }, default: { $ref: '#/components/responses/Error' } }

components:
  schemas:
    TopicName: { type: string, minLength: 1, pattern: '^[^+#/]*(/[^+#/]*){0,127}$' }
    RetainedFilter:
      type: string
      description: A topic filter, but not that of a shared subscription.
      minLength: 1
      pattern: '^(?!\$share(/|$))((\+|[^+#/]*)/){0,127}(\+|#|[^+#/]*)$'
    TopicCount:
      type: object
      properties:
        topics: { type: integer }
        retained: { type: integer, description: Those of them with a retained message. }
        messages_per_second: { type: number }
    TopicLevel:
      type: object
      properties:
        name: { type: string, description: The level; it may be empty. }
        topic: { type: string, description: The prefix and the name. Add `/` for the prefix of its children. }
        has_children: { type: boolean }
        retained: { type: boolean, description: The topic has a retained message. }
        message: { description: 'The latest, cut at 256 bytes, and without properties beyond 16 KiB.', anyOf: [{ $ref: '#/components/schemas/Message' }, { type: 'null' }] }
        messages_per_second: { type: number, description: 'Of this topic without its children, in the last 5 to 10 seconds.' }
    Retained:
      type: object
      properties:
        topic: { type: string }
        qos: { type: integer }
        payload_bytes: { type: integer }
        expires_at_ms: { type: [integer, 'null'] }
