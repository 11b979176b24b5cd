//! The limits on alerts. Other members can cause some alerts at will, and can name a stranger's
//! contact as their own, so no kind is unlimited.

/// The most alarms of one kind about one member or monitor in a day. Each also gets its all-clear.
pub const DAILY_ALARMS_MAX: u8 = 10;
/// The most messages that a watcher sends about one member in a day, all-clears included.
pub(crate) const DAILY_ALERTS_PER_MEMBER_MAX: u32 = 2 * DAILY_ALARMS_MAX as u32;
/// Past a daily limit, an alarm is sent only when it has waited this long. So the owner still hears
/// of a trouble that lasts, and "it is back" does not remain the last message.
pub const OVER_LIMIT_WAIT_MS: u64 = 30 * 60_000;
/// The most messages about missed slots in a day. It is lower because misses come in series.
pub const DAILY_MISSED_SLOT_ALERTS_MAX: u8 = 3;
/// The most messages in a day about all monitors of another owner together.
pub const DAILY_FOREIGN_ALERTS_MAX: u32 = 60;
/// How long it may take to send one message.
pub const SEND_MS_MAX: u64 = 60_000;
/// The first and the longest pause after a failed message. The pause doubles with each failure.
pub const RETRY_MS: (u64, u64) = (60_000, 3_600_000);
/// The shorter pauses after a failed message about monitors, whose news gets stale sooner.
pub const MONITOR_RETRY_MS: (u64, u64) = (15_000, 600_000);
