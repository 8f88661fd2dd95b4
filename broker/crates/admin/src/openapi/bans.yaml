paths:
  /bans:
    get:
      operationId: listBans
      summary: the bans in force, ordered by kind and value; 503 without a majority
      parameters: [{ $ref: '#/components/parameters/After' }, { $ref: '#/components/parameters/Limit' }]
      responses:
        '200':
          description: a page of bans
          content: { application/json: { schema: { type: object, properties: { bans: { type: array, items: { $ref: '#/components/schemas/Ban' } }, next: { $ref: '#/components/schemas/Next' }, missing: { $ref: '#/components/schemas/Missing' } } } } }
        default: { $ref: '#/components/responses/Error' }
    post:
      operationId: addBan
      summary: bans a client id, a user or an address, or replaces that ban, and disconnects whom it names; 409 at the limit or before cluster version 4
      requestBody:
        required: true
        content:
          application/json:
            schema:
              oneOf:
                - type: object
                  required: [kind, value]
                  additionalProperties: false
                  properties:
                    kind: { type: string, enum: [client_id, user] }
                    value: { type: string, minLength: 1, maxLength: 1024, description: 'All of it, without wildcards.' }
                    reason: { $ref: '#/components/schemas/BanReason' }
                    seconds: { $ref: '#/components/schemas/BanSeconds' }
                - type: object
                  required: [kind, value]
                  additionalProperties: false
                  properties:
                    kind: { type: string, enum: [address] }
                    value: { $ref: '#/components/schemas/BannedAddress' }
                    reason: { $ref: '#/components/schemas/BanReason' }
                    seconds: { $ref: '#/components/schemas/BanSeconds' }
      responses:
        '200':
          description: the ban
          content: { application/json: { schema: { $ref: '#/components/schemas/Ban' } } }
        default: { $ref: '#/components/responses/Error' }
    delete:
      operationId: removeBan
      summary: lifts a ban; 404 if there is none
      parameters:
        - { name: kind, in: query, required: true, schema: { type: string, enum: [client_id, user, address] } }
        - { name: value, in: query, required: true, schema: { type: string } }
      responses: { '204': { description: it is lifted }, default: { $ref: '#/components/responses/Error' } }
  /ban-count:
    get:
      operationId: countBannedClients
      summary: how many connected clients a ban would disconnect
      parameters:
        - { name: kind, in: query, required: true, schema: { type: string, enum: [client_id, user, address] } }
        - { name: value, in: query, required: true, schema: { type: string } }
      responses:
        '200':
          description: of the nodes that have answered
          content:
            application/json:
              schema:
                type: object
                properties:
                  count: { type: integer }
                  connected: { type: integer, description: All connected clients. }
                  invalid: { type: [string, 'null'], description: 'Why the value cannot be banned, if so.' }
                  missing: { $ref: '#/components/schemas/Missing' }
        default: { $ref: '#/components/responses/Error' }

components:
  schemas:
    Ban:
      type: object
      properties:
        kind: { type: string, enum: [client_id, user, address] }
        value: { type: string, description: 'Of a network, its first address and its length; IPv4 is never written as IPv6.' }
        reason: { type: string, description: Empty if none was given. }
        created_at_ms: { type: integer }
        expires_at_ms: { type: [integer, 'null'] }
    BanReason: { type: [string, 'null'], maxLength: 512, description: For administrators; the client is not told. }
    BanSeconds: { type: [integer, 'null'], minimum: 1, maximum: 4294967295, description: 'How long it lasts; without it, until it is lifted.' }
    BannedAddress:
      type: string
      description: An IPv4 or IPv6 address without a port, or a network in CIDR notation.
      examples: [192.0.2.7, 192.0.2.0/24, '2001:db8::/32']
      pattern: '^(((25[0-5]|2[0-4][0-9]|1[0-9][0-9]|[1-9]?[0-9])\.){3}(25[0-5]|2[0-4][0-9]|1[0-9][0-9]|[1-9]?[0-9])(/(3[0-2]|[12]?[0-9]))?|((([0-9a-fA-F]{1,4}:){6}|::([0-9a-fA-F]{1,4}:){5}|([0-9a-fA-F]{1,4})?::([0-9a-fA-F]{1,4}:){4}|(([0-9a-fA-F]{1,4}:){0,1}[0-9a-fA-F]{1,4})?::([0-9a-fA-F]{1,4}:){3}|(([0-9a-fA-F]{1,4}:){0,2}[0-9a-fA-F]{1,4})?::([0-9a-fA-F]{1,4}:){2}|(([0-9a-fA-F]{1,4}:){0,3}[0-9a-fA-F]{1,4})?::[0-9a-fA-F]{1,4}:|(([0-9a-fA-F]{1,4}:){0,4}[0-9a-fA-F]{1,4})?::)([0-9a-fA-F]{1,4}:[0-9a-fA-F]{1,4}|((25[0-5]|2[0-4][0-9]|1[0-9][0-9]|[1-9]?[0-9])\.){3}(25[0-5]|2[0-4][0-9]|1[0-9][0-9]|[1-9]?[0-9]))|(([0-9a-fA-F]{1,4}:){0,5}[0-9a-fA-F]{1,4})?::[0-9a-fA-F]{1,4}|(([0-9a-fA-F]{1,4}:){0,6}[0-9a-fA-F]{1,4})?::)(/(12[0-8]|1[01][0-9]|[1-9]?[0-9]))?)$'
