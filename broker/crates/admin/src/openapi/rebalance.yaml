paths:
  /rebalance:
    get:
      operationId: getRebalance
      summary: the connections and the share of each node, and the running or last rebalance
      responses:
        '200':
          description: the connections
          content: { application/json: { schema: { $ref: '#/components/schemas/Balance' } } }
        default: { $ref: '#/components/responses/Error' }
    post:
      operationId: beginRebalance
      summary: 202; disconnects clients of nodes above their share, without wills, until all are within 5 % of it; 409 if one runs or a node is not ready
      requestBody:
        required: false
        content: { application/json: { schema: { $ref: '#/components/schemas/RebalanceSettings' } } }
      responses:
        '202':
          description: it has begun
          content: { application/json: { schema: { $ref: '#/components/schemas/Balance' } } }
        default: { $ref: '#/components/responses/Error' }
    delete:
      operationId: stopRebalance
      summary: stops the rebalance, if one runs
      responses:
        '200':
          description: none runs on the nodes that have answered
          content: { application/json: { schema: { $ref: '#/components/schemas/Balance' } } }
        default: { $ref: '#/components/responses/Error' }

components:
  schemas:
    Balance:
      type: object
      properties:
        nodes: { type: array, items: { type: object, properties: { node: { type: string }, connections: { type: integer }, share: { type: integer } } } }
        balanced: { type: boolean, description: 'Each node has answered, and is within 5 % of its share, or within one connection.' }
        surplus: { type: integer, description: The connections above the shares. }
        obstacle: { type: [string, 'null'], description: Why no client may be moved now. }
        run: { anyOf: [{ $ref: '#/components/schemas/RebalanceRun' }, { type: 'null' }] }
        missing: { $ref: '#/components/schemas/Missing' }
    RebalanceRun:
      type: object
      properties:
        node: { type: string, description: 'The node that runs it, and remembers it until its restart.' }
        state: { type: string, enum: [running, balanced, stopped, failed], description: 'It is `stopped` by a request or a change of the cluster, and has `failed` if the clients do not spread.' }
        message: { type: string, description: Why it has ended. }
        settings: { $ref: '#/components/schemas/RebalanceSettings' }
        started_at_ms: { type: integer }
        ended_at_ms: { type: [integer, 'null'] }
        before: { type: object, additionalProperties: { type: integer }, description: The connections of each node at its start. }
        disconnects: { type: integer }
    RebalanceSettings:
      type: object
      required: []
      additionalProperties: false
      properties:
        rate: { type: integer, minimum: 1, maximum: 10000, default: 100, description: Disconnects per second in the whole cluster. }
        return_seconds: { type: integer, minimum: 1, maximum: 3600, default: 30, description: It fails if the clients of a round are not back after so long. }
        persistent_only: { type: boolean, default: false, description: Only clients whose sessions last a minute or longer are moved. }
        automatic: { type: boolean, default: false, description: 'Marks the rebalances of the operator, which stops no others.' }
