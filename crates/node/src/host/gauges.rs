//! Reads how the machine is doing, and says which readings are bad. `check` and the node's health
//! both use this, so that they warn of the same things.

use std::fs;
use std::path::{Path, PathBuf};

/// Where sysfs is mounted.
pub const SYSFS_PATH: &str = "/sys";
/// The temperature at which boards throttle, in thousandths of a degree Celsius.
pub const HOT_MILLIDEGREES: i64 = 80_000;
/// Less free disk space than this is a warning.
pub const DISK_FREE_WARNING_BYTES: u64 = 1 << 30;
/// Less available memory than this is a warning. A node of the smallest class needs that much.
pub const LOW_MEMORY_BYTES: u64 = 64 << 20;
/// A lower limit on open files is a warning. It is twice what connections, database and sockets
/// need.
pub const LOW_OPEN_FILES_LIMIT: u64 = 1024;

/// What a board knows about its power supply.
#[derive(Clone, Copy)]
pub enum Voltage {
    Low,
    WasLow,
    GoodNow,
    GoodSinceStart,
}

/// The temperature of the hottest thermal zone.
pub fn read_millidegrees(sys: &Path) -> Option<i64> {
    entries(sys.join("class/thermal")).filter_map(|zone| read(&zone, "temp")?.parse().ok()).max()
}

pub fn read_voltage(sys: &Path) -> Option<Voltage> {
    read_voltage_alarm(sys).or_else(|| read_firmware_voltage(sys))
}

pub fn read_free_bytes(dir: &Path) -> rustix::io::Result<u64> {
    rustix::fs::statvfs(dir).map(|found| found.f_bavail.saturating_mul(found.f_frsize))
}

/// The bytes of memory that programs can still get. The units hide `/proc/meminfo`, so there it is
/// the free memory plus the caches. `None` if the kernel runs without its memory controller, since
/// free memory alone is low on every healthy machine.
pub(crate) fn read_available_memory(sys: &Path) -> Option<u64> {
    if let Ok(text) = fs::read_to_string("/proc/meminfo") {
        return parse_available_memory(&text);
    }
    let machine = rustix::system::sysinfo();
    let free = u64::try_from(u128::from(machine.freeram) * u128::from(machine.mem_unit)).ok()?;
    free.checked_add(read_cache_bytes(sys)?)
}

/// What the kernel can take back from its caches. The root cgroup counts the whole machine.
fn read_cache_bytes(sys: &Path) -> Option<u64> {
    let text = read(sys, "fs/cgroup/memory.stat")?;
    let names = ["active_file ", "inactive_file ", "slab_reclaimable "];
    names.into_iter().map(|name| find_counter(&text, name)).sum()
}

fn find_counter(text: &str, name: &str) -> Option<u64> {
    text.lines().find_map(|line| line.strip_prefix(name)?.parse().ok())
}

/// Parses the available bytes from the text of `/proc/meminfo`.
pub fn parse_available_memory(text: &str) -> Option<u64> {
    let line = text.lines().find_map(|line| line.strip_prefix("MemAvailable:"))?;
    line.split_whitespace().next()?.parse::<u64>().ok()?.checked_mul(1024)
}

/// The alarm of the driver raspberrypi-hwmon, which covers the last two seconds. Debian builds its
/// kernels without that driver.
fn read_voltage_alarm(sys: &Path) -> Option<Voltage> {
    let mut monitors = entries(sys.join("class/hwmon"));
    let monitor = monitors.find(|monitor| read(monitor, "name").as_deref() == Some("rpi_volt"))?;
    match read(&monitor, "in0_lcrit_alarm")?.as_str() {
        "0" => Some(Voltage::GoodNow),
        "1" => Some(Voltage::Low),
        _ => None,
    }
}

/// The bits of a Raspberry Pi's firmware: 0 if the voltage is too low now, 16 if it has been. Only
/// Raspberry Pi's own kernels show them. Those that also have the alarm call this file deprecated,
/// and log a kernel warning when it is read.
fn read_firmware_voltage(sys: &Path) -> Option<Voltage> {
    let mut devices = entries(sys.join("bus/platform/drivers/raspberrypi-firmware"));
    let text = devices.find_map(|device| read(&device, "get_throttled"))?;
    let bits = u32::from_str_radix(text.trim_start_matches("0x"), 16).ok()?;
    let is_low_now = bits & 1 != 0;
    let was_low = bits & (1 << 16) != 0;
    let voltage = if is_low_now {
        Voltage::Low
    } else if was_low {
        Voltage::WasLow
    } else {
        Voltage::GoodSinceStart
    };
    Some(voltage)
}

fn entries(dir: PathBuf) -> impl Iterator<Item = PathBuf> {
    fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.path())
}

fn read(device: &Path, attribute: &str) -> Option<String> {
    Some(fs::read_to_string(device.join(attribute)).ok()?.trim().to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn caches_count_as_available_and_shared_memory_does_not() {
        let sys = tempfile::tempdir().unwrap();
        assert_eq!(read_cache_bytes(sys.path()), None);
        fs::create_dir_all(sys.path().join("fs/cgroup")).unwrap();
        let text = "file 930\nshmem 900\ninactive_file 20\nactive_file 10\nslab_reclaimable 4\n";
        fs::write(sys.path().join("fs/cgroup/memory.stat"), text).unwrap();
        assert_eq!(read_cache_bytes(sys.path()), Some(34));
    }
}
