//! Reads the temperature and the state of the power supply from sysfs.
//!
//! Many boards cannot tell one or the other. A missing line would look like "all is well", so a
//! board gets a note instead. A PC gets none: nobody expects it to report its power supply.

use std::fs;
use std::path::{Path, PathBuf};

use super::{Finding, Level};

/// The temperature at which boards throttle, in thousandths of a degree Celsius.
const HOT_MILLIDEGREES: i64 = 80_000;
const POWER_SUPPLY_ADVICE: &str =
    "use the power supply made for the board: databases break when power is short";

/// Checks temperature and power supply. `sys` is where sysfs is mounted.
pub(crate) fn check(sys: &Path) -> Vec<Finding> {
    // A device tree describes a board. PCs and servers have ACPI.
    let is_board = sys.join("firmware/devicetree/base/model").exists();
    let note = |subject, message: &str, action: &str| {
        let finding = Finding::warning(subject, message, action);
        is_board.then_some(Finding { level: Level::Note, ..finding })
    };
    let temperature = check_temperature(sys).or_else(|| {
        let message = "unknown: this kernel shows no temperature for this board";
        note("temperature", message, "give the board a heat sink and free air")
    });
    let power = check_voltage_alarm(sys).or_else(|| check_firmware_voltage(sys)).or_else(|| {
        note(
            "power",
            "unknown: this kernel does not report low voltage on this board",
            POWER_SUPPLY_ADVICE,
        )
    });
    temperature.into_iter().chain(power).collect()
}

fn entries(dir: PathBuf) -> impl Iterator<Item = PathBuf> {
    fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.path())
}

fn read(device: &Path, attribute: &str) -> Option<String> {
    Some(fs::read_to_string(device.join(attribute)).ok()?.trim().to_owned())
}

/// Checks the hottest thermal zone.
fn check_temperature(sys: &Path) -> Option<Finding> {
    let zones = entries(sys.join("class/thermal"));
    let hottest: i64 = zones.filter_map(|zone| read(&zone, "temp")?.parse().ok()).max()?;
    let message = format!("{} °C", hottest / 1000);
    Some(match hottest {
        HOT_MILLIDEGREES.. => {
            Finding::warning("temperature", message, "cool the board: it is slowed down")
        }
        _ => Finding::good("temperature", message),
    })
}

/// The alarm of the driver raspberrypi-hwmon, which covers the last two seconds. Debian builds its
/// kernels without that driver.
fn check_voltage_alarm(sys: &Path) -> Option<Finding> {
    let mut monitors = entries(sys.join("class/hwmon"));
    let monitor = monitors.find(|it| read(it, "name").as_deref() == Some("rpi_volt"))?;
    match read(&monitor, "in0_lcrit_alarm")?.as_str() {
        "0" => Some(Finding::good("power", "the voltage is high enough now")),
        "1" => Some(Finding::critical("power", "the voltage is too low now", POWER_SUPPLY_ADVICE)),
        _ => None,
    }
}

/// The bits of a Raspberry Pi's firmware: 0 if the voltage is too low now, 16 if it has been. Only
/// Raspberry Pi's own kernels show them. Those that also have the alarm call this file deprecated,
/// and log a kernel warning when it is read.
fn check_firmware_voltage(sys: &Path) -> Option<Finding> {
    let mut devices = entries(sys.join("bus/platform/drivers/raspberrypi-firmware"));
    let text = devices.find_map(|device| read(&device, "get_throttled"))?;
    let bits = u32::from_str_radix(text.trim_start_matches("0x"), 16).ok()?;
    Some(match (bits & 1, bits >> 16 & 1) {
        (1, _) => Finding::critical("power", "the voltage is too low now", POWER_SUPPLY_ADVICE),
        (_, 1) => Finding::warning(
            "power",
            "the voltage was too low since the start",
            POWER_SUPPLY_ADVICE,
        ),
        _ => Finding::good("power", "no low voltage since the start"),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const BOARD: (&str, &str) = ("firmware/devicetree/base/model", "Raspberry Pi 5\0");
    const MONITOR: (&str, &str) = ("class/hwmon/hwmon1/name", "rpi_volt\n");
    const ALARM: &str = "class/hwmon/hwmon1/in0_lcrit_alarm";
    const BITS: &str = "bus/platform/drivers/raspberrypi-firmware/soc:firmware/get_throttled";

    /// Subject and level of each finding on a machine with these files in sysfs.
    fn levels(files: &[(&str, &str)]) -> Vec<(&'static str, Level)> {
        let sys = tempfile::tempdir().expect("a folder");
        for (name, text) in files {
            let path = sys.path().join(name);
            fs::create_dir_all(path.parent().expect("it has one")).expect("it is ours");
            fs::write(path, text).expect("it is ours");
        }
        check(sys.path()).iter().map(|finding| (finding.subject, finding.level)).collect()
    }

    #[test]
    fn board_without_sensors_gets_notes_and_a_pc_gets_none() {
        let notes = [("temperature", Level::Note), ("power", Level::Note)];
        assert_eq!(levels(&[BOARD]), notes);
        assert_eq!(levels(&[BOARD, MONITOR, (ALARM, "?"), (BITS, "?")]), notes);
        assert_eq!(levels(&[]), []);
    }

    #[test]
    fn hottest_zone_decides() {
        let cool = ("class/thermal/thermal_zone0/temp", "79999\n");
        let hot = ("class/thermal/thermal_zone1/temp", "80000\n");
        assert_eq!(levels(&[cool]), [("temperature", Level::Good)]);
        assert_eq!(levels(&[BOARD, cool, hot])[0], ("temperature", Level::Warning));
    }

    #[test]
    fn low_voltage_is_read_from_the_alarm_or_else_from_the_firmware() {
        assert_eq!(levels(&[MONITOR, (ALARM, "0\n")]), [("power", Level::Good)]);
        assert_eq!(levels(&[MONITOR, (ALARM, "1\n"), (BITS, "0")]), [("power", Level::Critical)]);
        assert_eq!(levels(&[(MONITOR.0, "cpu_thermal\n"), (ALARM, "1\n")]), []);
        assert_eq!(levels(&[(BITS, "0\n")]), [("power", Level::Good)]);
        assert_eq!(levels(&[(BITS, "50000\n")]), [("power", Level::Warning)]);
        assert_eq!(levels(&[(BITS, "0x50005\n")]), [("power", Level::Critical)]);
    }
}
