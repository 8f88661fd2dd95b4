paths:
  /limits:
    get:
      summary: the limits of clients that are in force on this node, as the [configuration](configuration.md#limits) names them
      responses: { '200': { description: the limits, content: { application/json: { schema: { type: object, additionalProperties: { type: integer } } } } }, default: { $ref: '#/components/responses/Error' } }
  /queues:
    get:
      summary: >-
        the limits of the queues of persistent sessions in the whole cluster, and what happens at them: `overflow` (`drop_oldest`, `drop_newest`
        or `refuse`), `messages_max`, `bytes_max`; the `classes` of sessions with other limits; and the limits `per_shard`.
        1000000000000000 stands for what the disk holds
      responses: { '200': { description: the limits, content: { application/json: { schema: { $ref: '#/components/schemas/Queues' } } } }, default: { $ref: '#/components/responses/Error' } }
    put:
      summary: sets them at run time; the body has the same form, and what is left out is as by default. 409 for a value that needs a later cluster version
      requestBody: { required: true, content: { application/json: { schema: { $ref: '#/components/schemas/Queues' } } } }
      responses: { '200': { description: the limits in force, content: { application/json: { schema: { $ref: '#/components/schemas/Queues' } } } }, default: { $ref: '#/components/responses/Error' } }
  /reload:
    post:
      summary: 'reads configuration and files again: `reloaded`, `restart_needed`, `failed`; 422 if something failed'
      responses:
        '200': { description: everything is read, content: { application/json: { schema: { $ref: '#/components/schemas/Reload' } } } }
        '422': { description: something could not be read and is as it was, content: { application/json: { schema: { $ref: '#/components/schemas/Reload' } } } }
        default: { $ref: '#/components/responses/Error' }
    get:
      summary: the result of the last reload, with `config_sha256` and `users_sha256`, the SHA-256 of the configuration and of the password file that were read
      responses: { '200': { description: the result, content: { application/json: { schema: { $ref: '#/components/schemas/Reload' } } } }, default: { $ref: '#/components/responses/Error' } }
  /config/check:
    post:
      summary: 204 if the body would do as a configuration file, 422 and the error if not
      requestBody: { required: true, content: { application/yaml: { schema: { type: string } } } }
      responses: { '204': { description: it would do }, default: { $ref: '#/components/responses/Error' } }
  /openapi.json:
    get:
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
        classes:
          type: array
          maxItems: 32
          description: The first class that matches a session applies. A missing limit is that of the cluster.
          items:
            type: object
            required: [name]
            properties:
              name: { type: string }
              user: { type: [string, 'null'], description: 'A pattern, with `*` for any text.' }
              client_id: { type: [string, 'null'], description: 'A pattern, with `*` for any text.' }
              overflow: { enum: [drop_oldest, drop_newest, refuse, null] }
              messages_max: { type: [integer, 'null'] }
              bytes_max: { type: [integer, 'null'] }
        per_shard:
          type: object
          properties:
            sessions_max: { type: integer }
            sessions_bytes_max: { type: integer }
            retained_messages_max: { type: integer }
            retained_bytes_max: { type: integer }
            queue_bytes_max: { type: integer }
    Reload:
      type: object
      properties:
        config_sha256: { type: [string, 'null'] }
        users_sha256: { type: [string, 'null'] }
        reloaded: { type: array, items: { type: string } }
        restart_needed: { type: array, items: { type: string } }
        failed: { type: array, items: { type: string } }
