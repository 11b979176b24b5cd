//! Looks up time zones in the system's database.

use jiff::tz::TimeZone;

/// The database as text, with a line `L NEW OLD` for each zone that was renamed.
const DATABASE_SOURCE: &str = "/usr/share/zoneinfo/tzdata.zi";

/// Looks up a zone by its present name, or by a former one. Browsers still use old names such as
/// `Asia/Calcutta`, for which newer systems have no file.
pub fn find(name: &str) -> Option<TimeZone> {
    // Exported monitors name it, and must open on a system without the database.
    if name.eq_ignore_ascii_case("UTC") {
        return Some(TimeZone::UTC);
    }
    if let Ok(zone) = TimeZone::get(name) {
        return Some(zone);
    }

    let source = std::fs::read_to_string(DATABASE_SOURCE).ok()?;
    let mut links = source.lines().filter_map(|line| line.strip_prefix("L ")?.split_once(' '));
    let (new_name, _) = links.find(|(_, old)| *old == name)?;
    TimeZone::get(new_name).ok()
}

/// Checks the name of a zone, and returns it as the database spells it. An empty text means none.
pub fn parse_name(text: &str) -> Result<Option<String>, String> {
    let text = text.trim();
    if text.is_empty() {
        return Ok(None);
    }
    match find(text).as_ref().and_then(TimeZone::iana_name) {
        Some(name) => Ok(Some(name.to_owned())),
        None if jiff::tz::db().is_definitively_empty() => {
            Err("this system knows no time zones: install its package tzdata".to_owned())
        }
        None => Err(format!("{text:?} is no time zone; expected a name such as Europe/Berlin")),
    }
}

/// The name of the system's zone, if it has one.
pub fn system_name() -> Option<String> {
    TimeZone::try_system().ok()?.iana_name().map(str::to_owned)
}

/// The zone with this name, or UTC if this system does not know it.
pub fn find_or_utc(name: Option<&str>) -> TimeZone {
    name.and_then(find).unwrap_or(TimeZone::UTC)
}
