//! A node's resource limits, by the memory of its machine. `shell/memory.rs` adds them up.

use hypernode_core::contract::limits::Limits;
use rustix::system::sysinfo;

pub(crate) const MIB: u64 = 1 << 20;
/// The size limit of the memory map. A 32-bit process can map about 1 GiB in one piece.
pub(crate) const MAP_MAX_BYTES: u64 =
    if cfg!(target_pointer_width = "32") { 1 << 30 } else { 1 << 40 };

/// The limits on a node's memory and connections, for one class of machine.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Bounds {
    /// The limits that the core enforces.
    pub limits: Limits,
    /// The most outbound connections. The core needs fewer: this round's dial list, the previous
    /// one, and the other jurors.
    pub dialled: u32,
    /// The most bytes in the send queues of all peers together.
    pub sending_bytes: usize,
    /// The initial size of the database's memory map. Growing the map reopens the database.
    pub map_bytes: u64,
}

/// A class of machines by their memory. A 32-bit process is always `Small32`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MemoryClass {
    /// A 32-bit process, which is treated as having 512 MB.
    Small32,
    /// A machine with 512 MB.
    Small,
    /// A machine with 1 to 2 GB.
    Medium,
    /// A machine with 4 GB or more.
    Large,
}

impl MemoryClass {
    /// All classes, the smallest first.
    pub const ALL: [MemoryClass; 4] =
        [MemoryClass::Small32, MemoryClass::Small, MemoryClass::Medium, MemoryClass::Large];

    /// The class of this machine.
    #[allow(
        clippy::useless_conversion,
        reason = "the kernel counts with 32 bits on a 32-bit machine"
    )]
    pub fn of_machine() -> MemoryClass {
        let info = sysinfo();
        let bytes = u64::from(info.totalram).saturating_mul(u64::from(info.mem_unit));
        MemoryClass::of(bytes, cfg!(target_pointer_width = "32"))
    }

    /// The class of a machine with `bytes` of memory left after the kernel and graphics.
    pub fn of(bytes: u64, is_32_bit: bool) -> MemoryClass {
        if is_32_bit {
            return MemoryClass::Small32;
        }
        match bytes / MIB {
            ..700 => MemoryClass::Small,
            700..3_000 => MemoryClass::Medium,
            3_000.. => MemoryClass::Large,
        }
    }

    /// The class's name in the configuration.
    pub fn name(self) -> &'static str {
        match self {
            MemoryClass::Small32 => "512MB-32bit",
            MemoryClass::Small => "512MB",
            MemoryClass::Medium => "1GB",
            MemoryClass::Large => "4GB",
        }
    }

    /// The limit on the total encoded size of the key-value store's large responses.
    pub fn kv_response_bytes_max(self) -> usize {
        match self {
            MemoryClass::Small32 | MemoryClass::Small => 24 << 20,
            MemoryClass::Medium => 64 << 20,
            MemoryClass::Large => 192 << 20,
        }
    }

    /// How many connections the port of the key-value store takes. Kubernetes opens one for each
    /// kind of resource.
    pub fn kv_connections_max(self) -> usize {
        match self {
            MemoryClass::Small32 | MemoryClass::Small => 1_024,
            MemoryClass::Medium => 2_048,
            MemoryClass::Large => 4_096,
        }
    }

    /// The limits on a node's connections, queues and caches in this class.
    pub fn bounds(self) -> Bounds {
        let usual = Limits::default();
        match self {
            MemoryClass::Small32 => Bounds {
                limits: Limits {
                    messages: 8_192,
                    message_bytes: 2 << 20,
                    verified: 8_192,
                    accepted: 32,
                    observers: 8,
                    greeting: 32,
                    asked: 4,
                },
                dialled: 48,
                sending_bytes: 8 << 20,
                map_bytes: 64 * MIB,
            },
            MemoryClass::Small => Bounds {
                limits: Limits {
                    messages: 8_192,
                    message_bytes: 3 << 20,
                    verified: 8_192,
                    accepted: 48,
                    observers: 12,
                    greeting: 32,
                    asked: 4,
                },
                dialled: 48,
                sending_bytes: 8 << 20,
                map_bytes: 64 * MIB,
            },
            MemoryClass::Medium => Bounds {
                limits: usual,
                dialled: 128,
                sending_bytes: 32 << 20,
                map_bytes: 256 * MIB,
            },
            MemoryClass::Large => Bounds {
                limits: Limits {
                    messages: 32_768,
                    message_bytes: 8 << 20,
                    verified: 65_536,
                    accepted: 192,
                    observers: 48,
                    asked: 32,
                    ..usual
                },
                dialled: 256,
                sending_bytes: 64 << 20,
                map_bytes: 1024 * MIB,
            },
        }
    }
}
