paths:
  /publish:
    post:
      operationId: publish
      summary: 'publishes `{"topic": "a/b", "payload": "on", "qos": 1, "retain": false}`, and answers when a client would get its acknowledgement'
      description: >-
        An MQTT user may ask too, with its password or signed token, and then obeys its rules and limits. Nobody may publish to `$SYS`.
        At QoS 0, the answer says only that the message was accepted. 413 beyond `limits.packet_bytes_max`; 429 if the queues or the
        retained messages are full, or at a limit of the user; 503 without a majority, after which the message may yet be delivered.
      security: [{ token: [] }, { user: [] }]
      requestBody:
        required: true
        content: { application/json: { schema: { $ref: '#/components/schemas/Publication' }, example: { topic: plant/pump/7, payload: 'on' } } }
      responses:
        '200':
          description: it is acknowledged
          content: { application/json: { schema: { type: object, properties: { reason_code: { enum: [0, 16], description: 16 if nobody has subscribed. } } } } }
        default: { $ref: '#/components/responses/Error' }

components:
  securitySchemes:
    user: { type: http, scheme: basic, description: An MQTT user. It may only publish. }
  schemas:
    Publication:
      type: object
      description: A key that is null counts as left out. Without a payload, `retain` deletes the retained message.
      required: [topic]
      additionalProperties: false
      not: { required: [payload, payload_base64], properties: { payload: { type: string }, payload_base64: { type: string } } }
      properties:
        topic: { $ref: '#/components/schemas/PublishedTopic' }
        payload: { type: [string, 'null'] }
        payload_base64: { anyOf: [{ type: 'null' }, { $ref: '#/components/schemas/PublishedBytes' }], description: Instead of `payload`. }
        qos: { enum: [0, 1, 2, null], default: 1 }
        retain: { type: [boolean, 'null'], default: false }
        expiry_seconds: { type: [integer, 'null'], minimum: 0, maximum: 4294967295 }
        properties:
          type: [object, 'null']
          additionalProperties: false
          properties:
            payload_format_indicator: { enum: [0, 1, null] }
            content_type: { anyOf: [{ type: 'null' }, { $ref: '#/components/schemas/PublishedText' }] }
            response_topic: { anyOf: [{ type: 'null' }, { $ref: '#/components/schemas/PublishedTopic' }] }
            correlation_data_base64: { anyOf: [{ type: 'null' }, { $ref: '#/components/schemas/PublishedBytes' }] }
            user_properties:
              type: [array, 'null']
              items:
                type: object
                additionalProperties: false
                properties: { name: { $ref: '#/components/schemas/PublishedText' }, value: { $ref: '#/components/schemas/PublishedText' } }
    PublishedBytes: { type: string, description: Base64 with padding., pattern: '^([A-Za-z0-9+/]{4})*([A-Za-z0-9+/][AQgw]==|[A-Za-z0-9+/]{2}[AEIMQUYcgkosw048]=)?$' }
    PublishedText:
      type: string
      description: Up to 65535 bytes. Control characters and Unicode non-characters need `allow_control_characters`.
      pattern: "^[^\\x00-\\x1f\\x7f-\\x9f\\ufdd0-\\ufdef\\ufffe\\uffff\U0001FFFE\U0001FFFF\U0002FFFE\U0002FFFF\U0003FFFE\U0003FFFF\U0004FFFE\U0004FFFF\U0005FFFE\U0005FFFF\U0006FFFE\U0006FFFF\U0007FFFE\U0007FFFF\U0008FFFE\U0008FFFF\U0009FFFE\U0009FFFF\U000AFFFE\U000AFFFF\U000BFFFE\U000BFFFF\U000CFFFE\U000CFFFF\U000DFFFE\U000DFFFF\U000EFFFE\U000EFFFF\U000FFFFE\U000FFFFF\U0010FFFE\U0010FFFF]*$"
    PublishedTopic:
      type: string
      description: Such a text with up to 128 levels, and without wildcards.
      minLength: 1
      pattern: "^[^+#\\x00-\\x1f\\x7f-\\x9f\\ufdd0-\\ufdef\\ufffe\\uffff\U0001FFFE\U0001FFFF\U0002FFFE\U0002FFFF\U0003FFFE\U0003FFFF\U0004FFFE\U0004FFFF\U0005FFFE\U0005FFFF\U0006FFFE\U0006FFFF\U0007FFFE\U0007FFFF\U0008FFFE\U0008FFFF\U0009FFFE\U0009FFFF\U000AFFFE\U000AFFFF\U000BFFFE\U000BFFFF\U000CFFFE\U000CFFFF\U000DFFFE\U000DFFFF\U000EFFFE\U000EFFFF\U000FFFFE\U000FFFFF\U0010FFFE\U0010FFFF]+$"
