// What the admin API answers, as far as the console reads it. Only the type checker loads this file.

/**
 * @typedef {number | null} Figure Null while it is unknown.
 *
 * @typedef {{ kind: string, severity: string, what: string, next_step: string, node: string | null, client_id: string | null,
 *   queue: string | null, group: string | null, bridge: string | null }} Finding
 * @typedef {{ status: string, summary: string, node: string, by_majority: boolean, findings: Finding[], missing: string[],
 *   totals: { clients: Figure, sessions: Figure, queued_messages: Figure, retained_messages: Figure, system_retained_messages: Figure,
 *   message_queue_backlog: Figure },
 *   nodes: { name: string, state: string }[] }} Health
 * @typedef {"clients" | "received_per_second" | "sent_per_second" | "dropped_per_second" | "refused_per_second"
 *   | "bytes_received_per_second" | "bytes_sent_per_second" | "queued_messages"} Measure
 * @typedef {{ at_ms: number, complete: boolean } & Record<Measure, Figure>} Point
 * @typedef {{ step_seconds: number, points: Point[], missing: string[] }} History
 * @typedef {{ id: string, at_ms: number, first_at_ms: number, node: string, kind: string, severity: string, what: string,
 *   times: number }} ClusterEvent
 *
 * @typedef {{ name: string, state: string, zone: string, version: string, may_stop: boolean, why_not_stop: string,
 *   catching_up: string }} Member
 * @typedef {{ cluster_id: string, initialised: boolean, by_majority: boolean, version: string, cluster_version: number,
 *   cluster_version_max: number, replication_factor: number, members: Member[],
 *   survives: { nodes: number, zones: Figure } }} Cluster
 * @typedef {{ size_bytes: number, used_bytes: number, free_bytes: number, fill_percent: number }} Space
 * @typedef {{ node: string, at_ms: number, clients: number, messages_received: number, messages_sent: number,
 *   messages_dropped: number, connects_refused: number, memory_bytes: number, space?: Space, outlook?: { contents?: Contents },
 *   listeners: string[] }} NodeFigures
 * @typedef {{ room_bytes: number, session_bytes: number, message_queue_bytes: number, retained_bytes: number,
 *   history_bytes: number, offline_state_bytes: number, other_bytes: number,
 *   largest_holders: { kind: string, name: string, bytes: number }[] }} Contents
 * @typedef {{ shard: number, leader: string | null,
 *   replicas: { member: string, votes: boolean, in_sync: boolean, lag_entries: number }[] }} Shard
 *
 * @typedef {{ client_id: string, node: string, user: string | null, address: string | null, listener: string, protocol: number,
 *   subscriptions: number, waiting: number, connected_at_ms: Figure, keep_alive_seconds: number, will_topic: string | null,
 *   received_per_second: number, bytes_received_per_second: number, sent_per_second: number, bytes_sent_per_second: number,
 *   messages_received: number, bytes_received: number, messages_sent: number, bytes_sent: number }} Client
 * @typedef {{ client_id: string, connected: boolean, session_expiry_seconds: number, expires_at_ms: Figure, subscriptions: number,
 *   queued_messages: number, queued_bytes: number, oldest_message_at_ms: Figure, dropped_messages: number,
 *   waits_for: string | null, queue_class: string | null, suspended_subscriptions: number,
 *   suspension: Suspension | null }} Session
 * @typedef {{ client_id: string, user: string | null, filter: string, why: string, connected: boolean, since_ms: number,
 *   ends_at_ms: number, queued_messages: number, withheld_messages: number, stopped: boolean }} Suspension
 * @typedef {{ client_id: string, node: string, nodes?: string[], at_ms: number, event: string, user: string,
 *   address: string | null, why: string, topic: string, times: number }} Refusal
 * @typedef {{ at_ms: number, node: string, why: string, reason_code: Figure, address: string | null }} Disconnect
 * @typedef {{ client: Client | null, session: Session | null, refusals: Refusal[], last_disconnect: Disconnect | null,
 *   missing: string[] }} Known
 * @typedef {{ client_id: string, state: string, since_ms: number, reason: string, detail: string | null, user: string | null,
 *   address: string | null }} Presence
 * @typedef {{ client_id: string, filter: string | null, qos: number, connected: boolean,
 *   filters: { filter: string, qos: number }[], access: string, why: string | null }} Subscription
 * @typedef {{ group: string, connected: number, away: number, queued_messages: Figure, queues?: string[], members: string[] }} SharedGroup
 * @typedef {{ node: string, number: number, at_ms: number, client_id: string, way: string, packet: string, topic: string,
 *   what: string }} Traced
 * @typedef {{ count: number, connected: number, invalid: string | null, missing: string[] }} BanCount
 * @typedef {{ kind: string, value: string, reason: string | null, created_at_ms: number, expires_at_ms: Figure }} Ban
 * @typedef {{ name: string, roles: string[], client_id: string | null, disabled: boolean, certificate: boolean,
 *   previous_password_until_ms: Figure, description: string, connections: number, revision: number }} StoredUser
 * @typedef {{ permission: string, action: string, topic: string }} Rule
 * @typedef {{ name: string, rules: Rule[], display_name: string, description: string, revision: number }} Role
 * @typedef {{ name: string, outcome: string, password?: string }} Changed
 *
 * @typedef {{ payload_format_indicator?: number, content_type?: string, response_topic?: string,
 *   correlation_data_base64?: string, user_properties?: { name: string, value: string }[] }} Properties
 * @typedef {{ topic: string, qos: number, retain: boolean, payload_bytes: number, payload: string | null,
 *   payload_base64: string | null, truncated?: boolean, publisher?: string, at_ms?: Figure, expires_at_ms?: Figure,
 *   properties?: Properties }} Message
 * @typedef {{ name: string, topic: string, has_children: boolean, retained: boolean, message: Message | null,
 *   messages_per_second: Figure }} Branch
 * @typedef {{ topics: Branch[], next: string | null, missing: string[], complete: boolean }} Level
 * @typedef {{ topics: number, retained: number, messages_per_second: number }} TopicCount
 * @typedef {{ branches: { name: string, below: TopicCount }[], total: TopicCount, complete: boolean }} Counts
 * @typedef {{ topics: { topic: string, retained: boolean }[], count: number, next: string | null, missing: string[],
 *   complete: boolean }} Found
 * @typedef {{ topic: string, latest: Message | null, retained: Message | null, messages_per_second: Figure,
 *   missing: string[] }} Topic
 */

export {};
