paths:
  /retained:
    get:
      summary: the retained messages that match the filter (`#` if there is none)
      parameters:
        - { name: filter, in: query, schema: { type: string } }
        - { $ref: '#/components/parameters/After' }
        - { $ref: '#/components/parameters/Limit' }
      responses:
        '200':
          description: a page of messages
          content: { application/json: { schema: { type: object, properties: { retained: { type: array, items: { $ref: '#/components/schemas/Retained' } }, next: { $ref: '#/components/schemas/Next' } } } } }
        default: { $ref: '#/components/responses/Error' }
    post:
      summary: >-
        stores up to 1000 retained messages and delivers them to no present subscriber:
        `{"retained": [{"topic": "a", "payload": "BASE64", "qos": 1}]}`, optionally with `expiry_seconds` and `properties` (base64 of
        their MQTT 5.0 encoding, without the length). After 503 some may be stored
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              properties:
                retained:
                  type: array
                  items:
                    type: object
                    required: [topic, payload]
                    properties:
                      topic: { type: string }
                      payload: { type: string }
                      qos: { enum: [0, 1, 2] }
                      properties: { type: string }
                      expiry_seconds: { type: [integer, 'null'] }
      responses: { '204': { description: all are stored }, default: { $ref: '#/components/responses/Error' } }
  /retained/{topic}:
    parameters: [{ name: topic, in: path, required: true, schema: { type: string } }]
    get:
      summary: 'the payload of a retained message; percent-encode the topic: `a%2Fb`'
      responses: { '200': { description: the payload, content: { application/octet-stream: {} } }, default: { $ref: '#/components/responses/Error' } }
    delete:
      summary: deletes a retained message
      responses: { '204': { description: there is none any more }, default: { $ref: '#/components/responses/Error' } }

components:
  schemas:
    Retained:
      type: object
      properties:
        topic: { type: string }
        qos: { type: integer }
        payload_bytes: { type: integer }
        expires_at_ms: { type: [integer, 'null'] }
