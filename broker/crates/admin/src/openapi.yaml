# The admin API of a broker; the files of `openapi/` add their paths and schemas. A test compares the document with the routes and with
# every answer that the tests of the API get, and writes the table of docs/src/reference/admin-api.md from the descriptions. Properties
# are always there unless `required` says otherwise, and there are no others.
openapi: 3.1.0
info:
  title: Admin API of mqtt-broker
  version: ''
  description: >-
    Any broker answers for the whole cluster. What a member did not tell in time is missing in a list, and the member is named
    in `missing`. Errors are JSON objects with one key, `error`. `x-exactly-one-of` and `x-at-least-one-of` list the query
    parameters among which an operation needs a choice. Write integers without a decimal point.
servers: [{ url: /api/v1 }]
security: [{ token: [] }]

components:
  securitySchemes:
    token: { type: http, scheme: bearer, description: The token of `admin.token_file`; that of `admin.read_token_file` reads only. }
  parameters:
    After: { name: after, in: query, description: 'The `next` of the page before, unchanged.', schema: { type: string } }
    Discard: { name: discard, in: query, description: Messages may be lost by this request., schema: { type: boolean, default: false } }
    Group: { name: group, in: query, description: A group of the queue., schema: { type: string } }
    Scope: { name: scope, in: query, description: 'With `node`, only the clients of this node count.', schema: { enum: [cluster, node], default: cluster } }
    Limit: { name: limit, in: query, schema: { type: integer, minimum: 1, maximum: 1000, default: 1000 } }
  responses:
    Error:
      description: what is wrong, and what to do
      content: { application/json: { schema: { type: object, properties: { error: { type: string } } } } }
  schemas:
    Next: { type: [string, 'null'], description: The `after` of the next page; null on the last. }
    Missing: { type: array, items: { type: string }, description: What did not answer in time and is missing here. }
    Message:
      type: object
      properties:
        topic: { type: string }
        qos: { type: integer }
        retain: { type: boolean }
        publisher: { type: string, description: Its client id; empty if it has none. }
        at_ms: { type: [integer, 'null'], description: When it arrived or was stored; null if that is unknown. }
        expires_at_ms: { type: [integer, 'null'] }
        payload_bytes: { type: integer }
        payload: { type: [string, 'null'], description: If it is UTF-8 without control characters other than tab and line breaks. }
        payload_base64: { type: [string, 'null'], description: Otherwise. }
        truncated: { type: boolean, description: Only the beginning of the payload is here. }
        properties: { $ref: '#/components/schemas/MessageProperties' }
    MessageProperties:
      type: object
      required: []
      properties:
        payload_format_indicator: { type: integer }
        content_type: { type: string }
        response_topic: { type: string }
        correlation_data_base64: { type: string }
        user_properties: { type: array, items: { type: object, properties: { name: { type: string }, value: { type: string } } } }
