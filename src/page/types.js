// The node's answers, as far as the page reads them. This file has only types, and is not served.
// Times are in Unix milliseconds, except `since` and `until`, which are in seconds.

/**
 * @typedef {object} Overview
 * @property {string} network
 * @property {boolean} public whether members register on a PoW ledger
 * @property {string} name
 * @property {string} version
 * @property {number} time
 * @property {"none" | "read" | "write"} access
 * @property {string} health
 * @property {Reason[]} reasons
 * @property {number} members_up
 * @property {number} members_away
 * @property {"asked" | "still_needed" | "left" | null} leaving
 * @property {{name: string, restarts: number, down: string | null}[]} tasks
 * @property {number} slot_ms
 * @property {number} text_max
 * @property {number} height
 * @property {{index: number, round: number, height: number, delay_ms: number | null} | null} seal
 * @property {number | null} idle_ms
 * @property {number} member_count
 * @property {Member[]} members
 * @property {Round | null} round
 * @property {string[]} signers
 * @property {Traffic[]} traffic
 * @property {number} last_id
 */

/**
 * @typedef {{name: string, state: "new" | "up" | "away" | "void", unknown: boolean, since: number | null, votes: boolean, own: boolean,
 *   connected: boolean, round_trip_ms: number | null}} Member
 * @typedef {{round: number, starts_at: number, forged_until: number, ends_at: number, voting_starts_at: number,
 *   sealed: boolean, final: boolean, slots: Slot[]}} Round
 * @typedef {{slot: number, starts_at: number, outcome: "forged" | "missed" | "idle" | "unknown" | "now" | "to_come",
 *   juror: string | null, own: boolean, height: number | null, messages: number | null}} Slot
 * @typedef {{id: number, at: number, kind: "block" | "vote" | "seal", from: string, to: string}} Traffic
 * @typedef {{name: string, present: (number | null)[], present_month: number | null,
 *   outages: {from: number, to: number, cause: string, is_ongoing: boolean, is_exact: boolean, confirmed: boolean}[],
 *   median_latency_ms: number | null}} Past
 * @typedef {{days: number[], members: Past[]}} Days
 * @typedef {{at: number, seconds: number, cpu_ms: number, memory_bytes: number | null, database_bytes: number | null,
 *   disk_free_bytes: number | null, written_bytes: number, received_bytes: number, sent_bytes: number, seals: number,
 *   seal_delay_ms: number | null, healthy_seconds: number, forged: number, missed: number}} Row
 * @typedef {{sender: string, sender_address: string, sender_name: string | null, number: number, topic: string,
 *   content: string, id: string | null, height: number | null, timestamp: number | null, sealed: boolean}} Written
 * @typedef {{key?: string, key_base64?: string, value?: string, value_base64?: string, revision: number}} Key
 * @typedef {{topic: string, phase: "starting" | "running" | "stopped", reason: string | null, height: number,
 *   root: {height: number, hash: string, agree: string[], differ: string[]} | null}} Space
 * @typedef {{time: number, kept: {first_height: number, keep_ms: number | null} | null, disk: {used_bytes: number, room_bytes: number,
 *   limit: "disk" | "map", growth_bytes_per_day: number | null, full_at: number | null, will_prune: boolean} | null}} Storage
 * @typedef {{name: string, public_key: string, invited_by: string, until: number, voted: boolean}} JoinRequest
 * @typedef {{kind: string, subject: string, name: string | null, weight: number | null, value: number | null,
 *   replaces: string | null, yes: string[], percent: number, needed: number, warning: string | null, voted: boolean,
 *   decision: {admit?: {public_key: string}} | null}} Decision
 * @typedef {{members: {name: string | null, address: string, cold_key: object | null}[], own: string,
 *   requests: JoinRequest[], decisions: Decision[]}} Membership
 * @typedef {{invitation: string, until: number, endpoints: string[], is_private: boolean}} Invitation
 * @typedef {{height: number, hash: string, round: number, slot: number, timestamp: number, previous: string,
 *   seal: {index: number}, forger_address: string, forger_name: string | null}} Header
 * @typedef {{id: string, kind: string, round: number, sender_address: string, sender_name: string | null,
 *   body: Record<string, any>, signature: string}} Message
 * @typedef {{index: number, id: string, round: number, height: number, block: string, listed: boolean, quick: boolean,
 *   certificate: {signed_weight: number, total_weight: number, percent: number} | null,
 *   voters: {address: string, name: string | null, weight: number, signed: boolean | null}[]}} Seal
 */

/**
 * @typedef {"up" | "down" | "unknown" | "paused"} MonitorState
 * @typedef {{from: number, up_seconds: number, down_seconds: number}} Period
 * @typedef {{from: number, to: number | null, reason: string, sealed_by: string[]}} Incident
 * @typedef {{name: string, member: string, state: MonitorState, down_since: number | null, hours: Period[], days: Period[],
 *   incidents: Incident[]}} MonitorSummary
 * @typedef {{kind: "http" | "tcp" | "ping" | "dns" | "job", keyword?: string | null, statuses?: [number, number][],
 *   server?: [string, number] | null, expect?: string | null}} Check
 * @typedef {{name: string, check: Check, every_seconds: number, timeout_seconds: number, home: boolean, public: boolean,
 *   paused: boolean}} Definition
 * @typedef {{member: string, state: MonitorState, at: number | null, time_ms: number | null, reason: string | null}} Home
 * @typedef {MonitorSummary & {own: boolean, target: string, definition: Definition, reason: string | null, is_checking: boolean,
 *   homes: Home[], certificate_ends: number | null, last_report: number | null, deadline: number | null,
 *   ping_path: string | null, times: [number, number][]}} Monitor
 */

/**
 * @typedef {"warning" | "task" | "tip" | "progress" | "cause" | "joining" | "rejected" | "silent"} Attention
 * @typedef {{health: string, code: string, text: string, title: string, advice: string | null, link: [string, string] | null, kind: Attention}} Reason
 * @typedef {{has_password: boolean, claim_seconds_left: number | null}} Login
 * @typedef {{yes: string[], no: string[], waits_for: string[], needed: number, expected_at: number | null}} Admission
 * @typedef {{admission: Admission | null, alerts: {contact: string | null, muted_until: number | null, watchers: string[],
 *   is_sending: boolean, error: string | null}}} Status
 * @typedef {{allowed: string | null, waiting: {version: string, can_allow: boolean} | null, problem: string | null}} Updates
 * @typedef {{status?: Status, membership?: Membership, monitors?: Monitor[], update?: Updates}} Facts
 */

/**
 * @typedef {{stage: "unknown" | "not_sent" | "refused" | "seen" | "counted" | "active" | "ending" | "ended" | "founder", title: string,
 *   message: string, next: string | null, next_at: number | null, height: number | null, cause: string | null, data: string | null, voting: boolean,
 *   entry: {owner: string, reward: string, ip: string, port: number, weight: number} | null}} Registration
 * @typedef {{operation: string, data: string | null, command: string | null, ip: string | null, collateral: string, verdict: string,
 *   missing: string | null, message: string}} Transaction
 * @typedef {{from: number, to: number, shares: number, all_shares: number, percent: number, rounds: number, missed_rounds: number, blocks: number,
 *   missed_slots: number}} Shares
 * @typedef {{name: string | null, address: string, state: Member["state"] | "unknown", since: number | null, votes: boolean, weight: number,
 *   followed: boolean, owner: string | null, reward: string | null, registered_ip: string | null, present: number | null, blocks: number}} Listed
 * @typedef {{host: string, state: "agrees" | "differs" | "unconfirmed" | "behind" | "silent"}} Reader
 */

/**
 * @typedef {object} Masternode
 * @property {string} address
 * @property {Registration} registration
 * @property {string | null} register_with the command that registers, on a coin whose wallets cannot do that
 * @property {{owner: string | null, reward: string | null, ip: string | null, configured: boolean}} given
 * @property {Transaction | null} transaction null unless one is to be sent
 * @property {{from: string, operation: string, data: string} | null} leave
 * @property {{code: string, message: string, action: string}[]} warnings
 * @property {{at: number | null, last_block_at: number | null, blocks: number, message: string}} turn
 * @property {{today: Shares | null, week: Shares | null}} shares
 * @property {{fresh: boolean | null, message: string}} ledger
 * @property {{state: "safe" | "thin" | "stalled" | "unknown", weight: number, heard_weight: number | null, message: string}} quorum
 * @property {{source: string, stuck: string | null, readers: Reader[], readers_needed: number, restart_keys: number}} registry
 */

export {};
