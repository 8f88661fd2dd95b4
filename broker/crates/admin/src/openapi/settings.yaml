paths:
  /limits:
    get:
      operationId: getLimits
      summary: the limits of clients that are in force on this node, as the [configuration](configuration.md#limits) names them
      responses: { '200': { description: the limits, content: { application/json: { schema: { type: object, additionalProperties: { type: integer } } } } }, default: { $ref: '#/components/responses/Error' } }
  /queues:
    get:
      operationId: getQueueLimits
      summary: 'the limits of the queues of persistent sessions in the whole cluster, and what happens at them'
      description: >-
        They are `overflow` (`drop_oldest`, `drop_newest` or `refuse`), `messages_max`, `bytes_max`; the `classes` of sessions with other
        limits; and the limits `per_shard`. 1000000000000000 stands for what the disk holds.
      responses: { '200': { description: the limits, content: { application/json: { schema: { $ref: '#/components/schemas/Queues' } } } }, default: { $ref: '#/components/responses/Error' } }
    put:
      operationId: setQueueLimits
      summary: sets them at run time; the body has the same form, and what is left out is as by default. 409 for a value that needs a later cluster version
      requestBody: { required: true, content: { application/json: { schema: { $ref: '#/components/schemas/QueuesWanted' } } } }
      responses: { '200': { description: the limits in force, content: { application/json: { schema: { $ref: '#/components/schemas/Queues' } } } }, default: { $ref: '#/components/responses/Error' } }
  /reload:
    post:
      operationId: reload
      summary: 'reads configuration and files again: `reloaded`, `restart_needed`, `failed`; 422 if something failed'
      responses:
        '200': { description: everything is read, content: { application/json: { schema: { $ref: '#/components/schemas/Reload' } } } }
        '422': { description: something could not be read and is as it was, content: { application/json: { schema: { $ref: '#/components/schemas/Reload' } } } }
        default: { $ref: '#/components/responses/Error' }
    get:
      operationId: getLastReload
      summary: the result of the last reload, with `config_sha256` and `users_sha256`, the SHA-256 of the configuration and of the password file that were read
      responses: { '200': { description: the result, content: { application/json: { schema: { $ref: '#/components/schemas/Reload' } } } }, default: { $ref: '#/components/responses/Error' } }
  /config/check:
    post:
      operationId: checkConfig
      summary: 204 if the body would do as a configuration file, 422 and the error if not
      requestBody: { description: No body is an empty file., content: { application/yaml: { example: 'limits: { receive_maximum: 100 }' } } }
      responses: { '204': { description: it would do }, default: { $ref: '#/components/responses/Error' } }
  /openapi.json:
    get:
      operationId: getOpenApi
      summary: this API in the form of OpenAPI
      responses: { '200': { description: the document, content: { application/json: { schema: { type: object, additionalProperties: true } } } }, default: { $ref: '#/components/responses/Error' } }

components:
  schemas:
    Queues:
      type: object
      properties:
        overflow: { enum: [drop_oldest, drop_newest, refuse] }
        messages_max: { type: integer }
        bytes_max: { type: integer }
        classes: { $ref: '#/components/schemas/QueueClasses' }
        per_shard:
          type: object
          properties:
            sessions_max: { type: integer }
            sessions_bytes_max: { type: integer }
            retained_messages_max: { type: integer }
            retained_bytes_max: { type: integer }
            queue_bytes_max: { type: integer }
    QueuesWanted:
      description: What is left out is as by default. An empty list counts as an empty object.
      type: [object, array]
      maxItems: 0
      additionalProperties: false
      properties:
        overflow: { enum: [drop_oldest, drop_newest, refuse], default: drop_oldest }
        messages_max: { type: integer, minimum: 1, maximum: 1000000000000000 }
        bytes_max: { type: integer, minimum: 1, maximum: 1000000000000000 }
        classes: { $ref: '#/components/schemas/QueueClasses' }
        per_shard:
          type: [object, array]
          maxItems: 0
          additionalProperties: false
          properties:
            sessions_max: { type: integer, minimum: 100, maximum: 8000000 }
            sessions_bytes_max: { type: integer, minimum: 1048576, maximum: 8589934592 }
            retained_messages_max: { type: integer, minimum: 100, maximum: 5000000 }
            retained_bytes_max: { type: integer, minimum: 1048576, maximum: 1073741824 }
            queue_bytes_max: { type: integer, minimum: 16777216, maximum: 1000000000000000 }
    QueueClasses:
      type: array
      maxItems: 32
      uniqueItems: true
      description: Each has a name of its own. The first class that matches a session applies. A missing limit is that of the cluster.
      items:
        type: object
        required: [name]
        additionalProperties: false
        not: { properties: { user: { type: 'null' }, client_id: { type: 'null' } } }
        properties:
          name: { type: string, pattern: '^[A-Za-z0-9_-]{1,63}$' }
          user: { type: [string, 'null'], minLength: 1, maxLength: 128, description: 'A pattern, with `*` for any text. A class needs this, `client_id` or both.' }
          client_id: { type: [string, 'null'], minLength: 1, maxLength: 128, description: 'A pattern, with `*` for any text.' }
          overflow: { enum: [drop_oldest, drop_newest, refuse, null] }
          messages_max: { type: [integer, 'null'], minimum: 1, maximum: 1000000000000000 }
          bytes_max: { type: [integer, 'null'], minimum: 1, maximum: 1000000000000000 }
    Reload:
      type: object
      properties:
        config_sha256: { type: [string, 'null'] }
        users_sha256: { type: [string, 'null'] }
        reloaded: { type: array, items: { type: string } }
        restart_needed: { type: array, items: { type: string } }
        failed: { type: array, items: { type: string } }
