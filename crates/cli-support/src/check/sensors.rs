//! The findings about temperature and power supply.
//!
//! Many boards cannot tell one or the other. A missing line would look like "all is well", so a
//! board gets a note instead. A PC gets none: nobody expects it to report its power supply.

use std::path::Path;

use hypernode_node::host::gauges::{self, HOT_MILLIDEGREES, Voltage};

use super::Finding;

const POWER_SUPPLY_ADVICE: &str =
    "use the power supply made for the board: databases break when power is short";

/// Checks temperature and power supply. `sys` is where sysfs is mounted.
pub fn check(sys: &Path) -> Vec<Finding> {
    // A device tree describes a board. PCs and servers have ACPI.
    let is_board = sys.join("firmware/devicetree/base/model").exists();

    let mut findings = Vec::new();
    if let Some(temperature) = check_temperature(sys) {
        findings.push(temperature);
    } else if is_board {
        let message = "unknown: this kernel shows no temperature for this board";
        let action = "give the board a heat sink and free air";
        findings.push(Finding::note("temperature", message).with_action(action));
    }

    if let Some(voltage) = gauges::read_voltage(sys) {
        findings.push(describe_voltage(voltage));
    } else if is_board {
        let message = "unknown: this kernel does not report low voltage on this board";
        findings.push(Finding::note("power", message).with_action(POWER_SUPPLY_ADVICE));
    }
    findings
}

fn check_temperature(sys: &Path) -> Option<Finding> {
    let hottest = gauges::read_millidegrees(sys)?;
    let message = format!("{} °C", hottest / 1000);
    if hottest >= HOT_MILLIDEGREES {
        return Some(Finding::warning("temperature", message, "cool the board: it is slowed down"));
    }
    Some(Finding::good("temperature", message))
}

fn describe_voltage(voltage: Voltage) -> Finding {
    match voltage {
        Voltage::Low => {
            Finding::critical("power", "the voltage is too low now", POWER_SUPPLY_ADVICE)
        }
        Voltage::WasLow => Finding::warning(
            "power",
            "the voltage was too low since the start",
            POWER_SUPPLY_ADVICE,
        ),
        Voltage::GoodNow => Finding::good("power", "the voltage is high enough now"),
        Voltage::GoodSinceStart => Finding::good("power", "no low voltage since the start"),
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::check::Level;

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
