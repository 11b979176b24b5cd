//! `members --hosts`: members and their present addresses, as lines for `/etc/hosts`.

use crate::shell::http::document::{MemberDocument, MembersDocument};

/// Members choose their names and addresses. Without this ending, one called `localhost` or `printer` could redirect the owner's programs.
/// `.internal` is reserved for private use.
const DOMAIN: &str = "hypernode.internal";

/// A line for each address, and a comment for each member of which none is known.
pub fn text(document: &MembersDocument) -> String {
    document.members.iter().flat_map(lines).collect::<Vec<_>>().join("\n")
}

fn lines(member: &MemberDocument) -> Vec<String> {
    let name = member.name.map_or_else(|| member.address.clone(), |name| name.to_string());
    if member.ips.is_empty() {
        return vec![format!("# no address of {name} is known")];
    }
    member.ips.iter().map(|ip| format!("{ip:<15} {name}.{DOMAIN}")).collect()
}
