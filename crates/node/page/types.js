// The node's answers. This file has only types, and is not served. docs/reference/openapi.json describes the keys.
// Generated from the Rust types that tests/rust/it/shapes/schemas.toml lists: BLESS=1 cargo test --test it shapes

/**
 * @typedef {{public_key: Hex32, stage: "unknown" | "not_asked" | "expired" | "waiting" | "declined" | "accepted" | "admitted",
 *   name: string | null, yes: Array<string>, no: Array<string>, waits_for: Array<string>, needed: number, revoked: boolean,
 *   expected_at: number | null, told_by: string | null}} Admission
 * @typedef {{name: string, label: string, pattern: string}} Blank
 * @typedef {{kind: "new_board" | "stolen" | "top_up" | "reward" | "leave", is_begun: boolean, is_done: boolean, headline: string,
 *   summary: string, weight: number, reward: string | null, old_node: string | null, costs: Array<{id: string, label: string,
 *   text: string}>, steps: Array<ChangeStep>, old_board_notice: string | null}} Change
 * @typedef {{id: string, title: string, is_done: boolean, text: string, obstacle: string | null, refusal: string | null,
 *   expected_at: number | null, fields: Array<{id: string, label: string, text: string}>, qr: string | null, by_hand: string | null,
 *   recipes: Array<Recipe>}} ChangeStep
 * @typedef {{days: Array<number>, members: Array<Past>}} Days
 * @typedef {{kind: string, subject: string, name: string | null, weight: number | null, value: number | null, replaces: string | null,
 *   yes: Array<string>, percent: number, needed: number, warning: string | null, voted: boolean, decision: {admit?: {name: string,
 *   public_key: Hex32, weight: number}, drop?: {member: string}, rename?: {member: string, name: string}, parameter?: {name: string,
 *   value: number}, void?: {member: string}, unvoid?: {member: string}, upgrade?: {force: boolean}} | null}} Decision
 * @typedef {{height: number, hash: Hex32 | null, weight: number, round: number | null, slot: number | null, timestamp: number | null,
 *   previous: Hex32 | null, messages_root: Hex32 | null, seal: {index: number, checkpoint: Hex32} | null, reveal: Hex32 | null,
 *   forger: Hex32 | null, forger_address: string | null, forger_name: string | null, signature: string | null}} Header
 * @typedef {string} Hex32
 * @typedef {{from: number, to: number | null, reason: string, sealed_by: Array<string>}} Incident
 * @typedef {{unit: string, total: string, is_complete: boolean, count: number, since: number | null, known_since: number | null,
 *   missing: number, last: Payout | null, next: {due_at: number, is_overdue: boolean, is_planned: boolean, amount: string | null} | null,
 *   estimate: string | null, message: string}} Income
 * @typedef {{invitation: string, until: number, endpoints: Array<string>, is_private: boolean}} Invitation
 * @typedef {{name: string, public_key: Hex32, invited_by: string, until: number, voted: boolean}} JoinRequest
 * @typedef {{create_revision?: number, deleted?: boolean, key?: string, key_base64?: string, revision: number, value?: string,
 *   value_base64?: string, version?: number}} Key
 * @typedef {{name: string | null, address: string, public_key: Hex32 | null, weight: number, votes: boolean,
 *   state: "new" | "up" | "away" | "void", since: number | null, version: string | null, ips: Array<string>, cold_key: {public_key: Hex32,
 *   orders: number, wanted: Hex32 | null} | null, followed: boolean, shown_as: string, owner: string | null, reward: string | null,
 *   registered_ip: string | null, present: number | null, blocks: number | null, slots: number | null}} Listed
 * @typedef {{has_password: boolean, claim_seconds_left: number | null, has_claim_link: boolean, is_card: boolean}} Login
 * @typedef {{network: string, unit: string, headline: string, needs: Array<{code: string, title: string, step: string}>,
 *   unknown: Array<string>, owed: {amount: string | null, ended_periods: number | null, message: string},
 *   next_payout: {due_at: number | null, is_overdue: boolean | null, is_delayed: boolean, amount: string | null, message: string},
 *   wallet: {balance: string | null, periods: number | null, message: string}, ledger: {source: "seal" | "ledger" | "readers" | "none",
 *   height: number | null, mined_at: number | null, fresh: boolean | null, message: string}, readers: Array<{name: string, own: boolean,
 *   key: Hex32, host: string, state: "agrees" | "differs" | "unconfirmed" | "behind" | "silent", round: number | null,
 *   height: number | null, block: Hex32 | null}>, reorganisation: {depth: number, first_height: number, last_height: number,
 *   noticed_at: number} | null, quorum: {state: "safe" | "thin" | "stalled" | "unknown", weight: number, heard_weight: number | null,
 *   spare_weight: number | null, voters: number, heard_voters: number | null, missing_weight: number | null, message: string},
 *   missing_voters: {count: number, weight: number, weight_to_return: number, voters: Array<{name: string, address: string,
 *   weight: number, is_server: boolean, is_running: boolean}>, message: string} | null, ports: {open: number, closed: number,
 *   unknown: number, message: string}, versions: Array<{version: string, weight: number}>, release: {expires_at: number | null,
 *   message: string}}} Maintainer
 * @typedef {{address: string,
 *   registration: {stage: "unknown" | "not_sent" | "refused" | "seen" | "counted" | "active" | "ending" | "ended" | "founder",
 *   title: string, message: string, next: string | null, next_at: number | null, cause: string | null, height: number | null,
 *   missing: string | null, data: string | null, voting: boolean, source: "seal" | "ledger" | "readers" | "none", entry: {owner: string,
 *   reward: string, ip: string, port: number, weight: number} | null}, register_with: string | null, transaction: Transaction | null,
 *   leave: {from: string, operation: string, data: string} | null, warnings: Array<{code: string, message: string, action: string}>,
 *   why_no_earnings: string | null, turn: {at: number | null, round: number | null, slot: number | null, every_ms: number | null,
 *   last_block_at: number | null, blocks: number, message: string}, ledger: {source: "seal" | "ledger" | "readers" | "none",
 *   height: number | null, mined_at: number | null, fresh: boolean | null, message: string},
 *   quorum: {state: "safe" | "thin" | "stalled" | "unknown", weight: number, heard_weight: number | null, spare_weight: number | null,
 *   voters: number, heard_voters: number | null, missing_weight: number | null, message: string},
 *   registry: {source: "ledger" | "readers" | "none", known_round: number | null,
 *   stuck: "readers_silent" | "readers_behind" | "readers_disagree" | "voters_unaware" | null, differs: boolean,
 *   readers: Array<{key: Hex32, host: string, state: "agrees" | "differs" | "unconfirmed" | "behind" | "silent", round: number | null,
 *   height: number | null, block: Hex32 | null}>, readers_needed: number, restart_keys: number}, given: {owner: string | null,
 *   reward: string | null, ip: string | null, configured: boolean}, shares: {today: Shares | null, week: Shares | null,
 *   last_payout: {from: number, to: number, amount: string, at_least: string, all_shares: number, transactions: Array<string>,
 *   except: Array<string>, last_rounded_up: {member: string, shares: number} | null, paid_shares?: Array<{member: string, reward: string,
 *   shares: number}>, mined_at?: number, first_reported_at?: number, reported_at: number | null, received: string | null,
 *   shares_since: number | null, message: string} | null, next_payout: {plan: {first_round: number, rounds: number, amount: string | null,
 *   per_round: string | null, earliest_end: number, block_share: string | null, then: Array<{from: number, amount: string | null,
 *   per_round: string | null, block_share: string | null}>, ticker: string | null}, to: number, due_at: number, overdue_at: number,
 *   is_overdue: boolean, message: string} | null, income: Income | null}, wallet: {coin: string | null, unit: string,
 *   choices: Array<{weight: number, amount: string, payload: string, command: string, recipes: Array<Recipe>}>,
 *   leave_command: string | null, network_file: string | null, release: {url: string, keys: Array<string>} | null,
 *   tool_steps: Array<{text: string, links: Array<string>, line: {id: string, label: string, text: string} | null, blanks: Array<Blank>}>,
 *   recipes: Array<Recipe>, needs: string | null, keeping: {text: string, links: Array<string>, line: {id: string, label: string,
 *   text: string} | null, blanks: Array<Blank>} | null, causes: Array<string>} | null, large_payees: Array<string>, link: string | null,
 *   change: Change | null, old_boards: Array<{address: string, data: string, weight: number, reward: string | null,
 *   is_registered: boolean, is_running: boolean}>}} Masternode
 * @typedef {{name: string, state: "new" | "up" | "away" | "void", unknown: boolean, silent: boolean, since: number | null, votes: boolean,
 *   own: boolean, connected: boolean, round_trip_ms: number | null}} Member
 * @typedef {{members: Array<Listed>, public: boolean, total: number, matching: number, follow_missing: Array<string>,
 *   leaving: Array<Listed>, parameters: {messages_max: number, activity_rounds: number, voting_rounds: number, tests_per_slot: number,
 *   dial_count: number, record_bytes: number}, later_parameters: Record<string, number>, rules: {version: number, pace_ms: number | null,
 *   private: boolean, upgrade: {waits_for: Array<string>, waits_for_count: number, offered: boolean, voted: boolean} | null} | null,
 *   own: string, others: Array<string>, requests: Array<JoinRequest>, decisions: Array<Decision>, admissions: Array<Admission>,
 *   leave_warning: string | null, reach: {direct: Array<string>, relayed: Array<{member: string, through: string, peer: number}>,
 *   unknown: Array<string>, open_ports: Array<string>, silent: Array<string>}}} Membership
 * @typedef {{id: Hex32, kind: string, round: number, sender: Hex32, sender_address: string, sender_name: string | null,
 *   body: Record<string, any>, signature: string}} Message
 * @typedef {MonitorSummary & {own: boolean, target: string, json_value: string | null, maintenance: string | null,
 *   definition: {name: string, check: {kind: "http", url: string, keyword: string | null, absent?: string, json?: {pointer: string,
 *   equals: string}, statuses: Array<[number, number]>, insecure: boolean, certificate_days: number, has_headers: boolean} | {kind: "tcp",
 *   host: string, port: number} | {kind: "ping", host: string} | {kind: "dns", name: string,
 *   record: "A" | "AAAA" | "CNAME" | "MX" | "NS" | "TXT", server: [string, number] | null, expect: string | null} | {kind: "job",
 *   secret_hash: Hex32}, every_seconds: number, timeout_seconds: number, home: boolean, public: boolean, paused: boolean, since: number,
 *   timing?: {down_after_seconds?: number, up_after_seconds?: number, cron?: string, time_zone?: string, maintenance?: {cron: string,
 *   seconds: number}}}, sealed: boolean, reason: string | null, is_checking: boolean, homes: Array<{member: string, state: MonitorState,
 *   at: number | null, time_ms: number | null, reason: string | null}>, certificate_ends: number | null, last_report: number | null,
 *   deadline: number | null, ping_path: string | null, times: Array<[number, number]>}} Monitor
 * @typedef {"up" | "down" | "unknown" | "paused"} MonitorState
 * @typedef {{name: string, member: string, state: MonitorState, down_since: number | null, hours: Array<Period>, days: Array<Period>,
 *   incidents: Array<Incident>, probes: Array<[number, boolean]> | null}} MonitorSummary
 * @typedef {{notices: Array<{id: string, text: string, answers: Array<string>, ends_at: number, is_open: boolean,
 *   result: {shares: Array<number>, all_shares: number, members: number, largest_payee_shares: number, is_final: boolean} | null,
 *   why_no_result: string | null, own_answer: number | null, own_shares: number | null,
 *   own_answer_state: "saved" | "in_block" | "sealed" | "late" | null, takes_answers: boolean}>, postings: Array<{id: string,
 *   text: string, answers: Array<string>, ends_at: number, readers: Array<string>, withdrawn_by: Array<string>, needed: number,
 *   is_own: boolean, is_open: boolean, missing: number, declined_by: Array<string>, waits_here: boolean, obstacle: string | null}>,
 *   why_incomplete: string | null, outcome: {id: string, is_repeat: boolean, changed_words: Array<string>} | null,
 *   changes: Array<{id: string, text: string, answers: Array<string>, ends_at: number,
 *   effect: "ends" | "appears" | "ends_on_old_boards" | "appears_on_old_boards", missing: number, can_confirm: boolean}>}} Notices
 * @typedef {{version: string, access: "none" | "read" | "write",
 *   health: "healthy" | "starting" | "syncing" | "degraded" | "halted" | "storage_failed", reasons: Array<Reason>, network: string,
 *   public: boolean, name: string, time: number, slot_ms: number, round_ms: number, text_max: number, height: number,
 *   seal: {index: number, round: number, height: number, delay_ms: number | null} | null, idle_ms: number | null, member_count: number,
 *   members_up: number, members_away: number, members: Array<Member>, round: Round | null, signers: Array<string>,
 *   traffic: Array<Traffic>, leaving: "asked" | "still_needed" | "left" | null, tasks: Array<{name: string, restarts: number,
 *   down: string | null}>, last_id: number, has_public_list: boolean, is_reader: boolean, board_name: string | null}} Overview
 * @typedef {{name: string, present: Array<number | null>, present_month: number | null, outages: Array<{from: number, to: number,
 *   cause: "off" | "stopped" | "cut_off" | "unknown",
 *   verdict: "power_off" | "line_down" | "stopped" | "unreachable" | "moved" | "unknown" | null, is_ongoing: boolean, is_exact: boolean,
 *   confirmed: boolean}>, undecided: number, median_latency_ms: number | null}} Past
 * @typedef {{reported_at: number | null, mined_at: number | null, from: number, to: number, begins_at: number, ends_at: number,
 *   amount: string | null, address: string | null, transactions: Array<string>, data: string | null}} Payout
 * @typedef {{from: number, up_seconds: number, down_seconds: number, time_ms: number | null}} Period
 * @typedef {{network: string, unit: string, begins_at: number, round: number | null, sealed_at: number | null, total: number,
 *   active: number, locked: string, collateral: string, weight_max: number, earnings: {per_weight: string, period_ms: number} | null,
 *   weight: number, heard_weight: number, all_shares: number, shares_from: number | null, payouts: Array<{from: number, to: number,
 *   begins_at: number, ends_at: number, amount: string, per_weight: string | null, reported_at: number | null, mined_at: number | null,
 *   transaction: string | null, data: string | null}>, is_overdue: boolean, matching: number, masternodes: Array<{name: string,
 *   address: string, owner: string | null, reward: string | null, reward_id: string | null, weight: number,
 *   standing: "active" | "away" | "new" | "leaving" | "void", votes: boolean, shares: number, paid: string | null}>,
 *   next_payout: {due_at: number, is_overdue: boolean, is_planned: boolean, amount: string | null} | null, payee: {id: string,
 *   amounts: Array<string | null>, total: string} | null, notices: Array<{id: string, text: string, answers: Array<string>,
 *   ends_at: number, is_open: boolean, result: {shares: Array<number>, all_shares: number, members: number, largest_payee_shares: number,
 *   is_final: boolean} | null, why_no_result: string | null, own_answer: number | null, own_shares: number | null,
 *   own_answer_state: "saved" | "in_block" | "sealed" | "late" | null, takes_answers: boolean}>,
 *   why_notices_incomplete: string | null}} PublicList
 * @typedef {{code: string, health: "healthy" | "starting" | "syncing" | "degraded" | "halted" | "storage_failed", text: string,
 *   title: string, advice: string | null, link: [string, string] | null,
 *   kind: "warning" | "task" | "tip" | "progress" | "cause" | "joining" | "rejected" | "silent"}} Reason
 * @typedef {{wallet: string, title: string, needs_tool: boolean, network_file_name: string | null, registers: boolean,
 *   steps: Array<{text: string, links: Array<string>, line: {id: string, label: string, text: string} | null,
 *   blanks: Array<Blank>}>}} Recipe
 * @typedef {{round: number, starts_at: number, forged_until: number, ends_at: number, voting_starts_at: number, sealed: boolean,
 *   final: boolean, slots: Array<Slot>}} Round
 * @typedef {{at: number, seconds: number, healthy_seconds: number, cpu_ms: number, memory_bytes: number, database_bytes: number,
 *   disk_free_bytes: number, written_bytes: number, received_bytes: number, sent_bytes: number, seals: number,
 *   seal_delay_ms: number | null, forged: number, missed: number}} Row
 * @typedef {{index: number, id: Hex32, round: number, height: number, block: Hex32, history_root: Hex32, state_digest: Hex32,
 *   registry_digest: Hex32, signers_digest: Hex32, voters_digest: Hex32, quick: boolean, time: number | null, listed: boolean,
 *   certificate: {view: number, signed_weight: number, total_weight: number, percent: number} | null, registry_changed: boolean,
 *   voters_changed: boolean, voters: Array<{address: string, name: string | null, public_key: Hex32, weight: number,
 *   signed: boolean | null}>, next_voters: Array<{address: string, name: string | null, public_key: Hex32, weight: number,
 *   signed: boolean | null}>}} Seal
 * @typedef {{from: number, to: number, shares: number, all_shares: number, percent: number, rounds: number, missed_rounds: number,
 *   blocks: number, missed_slots: number, failed_turns: number, paid_to: Array<string>, message: string}} Shares
 * @typedef {{slot: number, starts_at: number, state: "forged" | "missed" | "now" | "to_come",
 *   outcome: "forged" | "missed" | "idle" | "unknown" | "now" | "to_come", juror: string | null, own: boolean, height: number | null,
 *   messages: number | null}} Slot
 * @typedef {{topic: string, phase: "starting" | "running" | "stopped", reason: string | null, height: number, bytes: number,
 *   root: {height: number, hash: string, agree: Array<string>, differ: Array<string>} | null, recovered_at: number | null,
 *   snapshot: number | null, calls_gone_below: number}} Space
 * @typedef {{holder: Masternode | null, health: "healthy" | "starting" | "syncing" | "degraded" | "halted" | "storage_failed",
 *   reasons: Array<{code: string, health: "healthy" | "starting" | "syncing" | "degraded" | "halted" | "storage_failed", text: string}>,
 *   version: string, founder_name: string | null, refused_connections: Record<string, number>, open_files_max: number | null,
 *   bytes_written: number | null, process_ms: number, network?: string, address?: string, name?: string | null, public_key?: Hex32,
 *   applicants?: Array<string>, masternode?: boolean, standing?: "observer" | "member" | "still_needed" | "former" | null,
 *   leaving?: Array<string>, alerts?: {contact: string | null, muted_until: number | null, watchers: Array<string>,
 *   cannot_send: Array<string>, is_sending: boolean, reaches_contact: boolean, delegates: Array<string>, error: string | null,
 *   is_exposed: boolean} | null, time?: number, uptime_ms?: number, round?: number | null, slot?: number | null, seal_slot?: boolean,
 *   slot_ms?: number, round_ms?: number, juror?: Hex32 | null, tip?: {height: number, hash: Hex32, round: number | null,
 *   slot: number | null, weight: number, seal: number}, seal?: {index: number, round: number, height: number, adopted: number,
 *   age_rounds: number | null, delay_ms: number | null, open: {index: number, view: number, step: "propose" | "prepare" | "commit",
 *   open_ms: number, late: boolean, voted_percent: number, needed_percent: number, missing: Array<string>,
 *   missing_names: Array<string | null>, missing_count: number, running_count: number, present_percent: number,
 *   prepared_round: number | null} | null, quick: {index: number, height: number, time: number | null} | null},
 *   ledger?: {state: "none" | "reading" | "following" | "fault" | "damaged", height: number | null, registered: number,
 *   known_round: number | null, known_height: number | null, code: string | null, message: string | null, action: string | null,
 *   proposed: "not_yet_known" | "differs" | null} | null, sync?: {behind: boolean, target: number | null,
 *   blocks_per_second: number | null, seconds_left: number | null, still_ms: number, refused: boolean}, rules?: {version: number,
 *   pace_ms: number | null, private: boolean, upgrade: {waits_for: Array<string>, waits_for_count: number, offered: boolean,
 *   voted: boolean} | null} | null, beats?: {beat_rounds: number, waiting_since: number | null, awaits_vote: boolean,
 *   lacks_voters: boolean}, kept?: {first_height: number, first_seal: number, keep_ms: number | null, pruning: boolean,
 *   pruning_waits_for: string | null, jump: "asking" | "unconnected" | "disputed" | null, fetching_records: {have: number,
 *   all: number} | null, fetching_blocks: {have: number, all: number} | null} | null, disk?: {used_bytes: number, file_bytes: number,
 *   room_bytes: number, limit: "disk" | "map", growth_bytes_per_day: number | null, full_at: number | null, will_prune: boolean} | null,
 *   peers?: {dialled: number, accepted: number, masternodes: number, to_dial: number, dial_list: number, sharing_tip: number,
 *   needed: number, apart_ms: number | null, banned: number, other_network: boolean}, ports?: Array<{endpoint: string, local: string,
 *   state: "open" | "closed" | "other_node" | null, mapping: "not_asked" | "no_answer" | "refused" | {granted?: string},
 *   also_seen_at: string | null}>, wrong_name?: {name: string, leads_to: string | null} | null, unreached?: Array<{address: string,
 *   name: string | null, tried: Array<{host: string, endpoint: string | null, code: string, message: string}>}>,
 *   unreached_peers?: Array<{host: string, endpoint: string | null, code: string, message: string}>, mempool?: {messages: number,
 *   bytes: number}, duties?: {next: {round: number, slot: number, starts_at: number} | null, forged: number, missed: number,
 *   recent: Array<{round: number, slot: number, forged: Hex32 | null, missed: string | null}>}, clock?: {trusted: boolean,
 *   distrust: "unsynchronised" | "before_build" | "before_last_signature" | "stepped" | "before_origin" | "ahead_of_peers" | null,
 *   synchronised: boolean, peers_offset_ms: number | null, behind: boolean}, sign_state?: {proven: boolean,
 *   standing: "proven" | "new" | "waiting" | "unproven", doubt: "missing" | "older" | "copied" | "retired" | "elsewhere" | null,
 *   ready_in: number | null, block: {round: number, slot: number, hash: Hex32} | null, vote: {index: number, view: number,
 *   step: "propose" | "prepare" | "commit", value: Hex32 | null, lock: {view: number, value: Hex32} | null} | null}, halt?: {code: string,
 *   message: string, at: number, index: number} | null, update?: {parameter: number, since: number | null} | null,
 *   refused_signature?: number, evidence?: Array<{kind: {blocks?: {round: number}, votes?: {index: number}}, offender: string,
 *   offender_name: string | null, in_chain: boolean}>, evidence_count?: number, seal_conflicts?: Array<{index: number, at: number,
 *   ruling: "halts" | "older" | "listed", held: Hex32, rival: Hex32}>, chain_tips?: number, refused_blocks?: Record<string, number>,
 *   admission: Admission | null, switch: {height: number | null, waits_for: Array<string>, waits_for_count: number,
 *   voted: boolean} | null, spaces: Array<Space>, tasks: Array<{name: string, restarts: number, down: string | null}>,
 *   away: Array<{member: string, since: number, switched_off: boolean}>, notices: Array<{id: string, text: string, answers: Array<string>,
 *   ends_at: number}>, turns: {forged: number, lost: number, missed: number, pending: number, recent: Array<{round: number, slot: number,
 *   starts_at: number, outcome: "forged" | "lost" | "missed" | "pending" | "unknown", sealed: boolean, hash: Hex32 | null,
 *   why: string | null, outage: "power_off" | "line_down" | "stopped" | "unreachable" | "moved" | "unknown" | null}>} | null}} Status
 * @typedef {{id: number, at: number, kind: "block" | "vote" | "seal", from: string, to: string}} Traffic
 * @typedef {{from: string | null, operation: string, data: string | null, command: string | null, ip: string | null, port: number,
 *   ip_source: string | null, collateral: string, fee: string | null, balance: string | null, missing: string | null,
 *   weight: number | null, verdict: string, message: string}} Transaction
 * @typedef {{version: string, allowed: string | null, automatic: boolean,
 *   publishers: {state: "trusted" | "offered" | "unnamed" | "no_package", signers: Array<{name: string | null, key: string}>},
 *   checked_at: number | null, policy: string | null, waiting: {version: string, why: string, can_allow: boolean} | null,
 *   installing: string | null, rejected: {version: string, why: string} | null, problem: string | null, remedy: string | null,
 *   expires_at: number | null}} Updates
 * @typedef {{sender: Hex32, sender_address: string, sender_name: string | null, number: number, topic: string, content: string,
 *   id: Hex32 | null, height: number | null, timestamp: number | null, sealed: boolean}} Written
 */

export {};
