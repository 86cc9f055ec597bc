//! Compatibility with handlers written for HashiCorp's Serf: its environment variables and input.

use std::net::SocketAddr;
use std::time::UNIX_EPOCH;

use gossip_tokio::Member;

use super::script::tag_env_name;
use crate::api_types;
use crate::settings::handler::SERF_EVENTS;

/// Returns the environment variables that Serf sets for a trigger, or none if Serf has no such trigger.
pub(super) fn env_vars(own: &Member, trigger: &str) -> Vec<(String, String)> {
    let event = SERF_EVENTS.into_iter().find(|(_, kind)| *kind == trigger);
    let mut variables = match (event, trigger.split_once(':')) {
        (Some((name, _)), _) => vec![("SERF_EVENT".into(), name.into())],
        (_, Some(("topic", name))) => named("user", "SERF_USER_EVENT", name, "SERF_USER_LTIME"),
        (_, Some(("query", name))) => named("query", "SERF_QUERY_NAME", name, "SERF_QUERY_LTIME"),
        _ => return Vec::new(),
    };
    let tag = |key| own.tag(key).unwrap_or_default().into();
    variables.push(("SERF_SELF_NAME".into(), tag("name")));
    variables.push(("SERF_SELF_ROLE".into(), tag("role")));
    let tags = own.tags().filter(|(key, _)| *key != "name");
    variables.extend(tags.map(|(key, value)| (tag_env_name("SERF_TAG", key), value.into())));
    variables
}

/// Returns the environment variables of a user event or query. The time increases like Serf's Lamport time.
fn named(event: &str, variable: &str, name: &str, time: &str) -> Vec<(String, String)> {
    let now = UNIX_EPOCH.elapsed().unwrap_or_default().as_millis();
    vec![
        ("SERF_EVENT".into(), event.into()),
        (variable.into(), name.into()),
        (time.into(), now.to_string()),
    ]
}

/// Returns the line with which Serf describes a member: its name, address, role and tags, with tabs between them.
pub(super) fn line(member: &api_types::Member) -> Vec<u8> {
    let address = member.address.parse::<SocketAddr>();
    let address = address.map_or_else(|_| member.address.clone(), |it| it.ip().to_string());
    let role = member.tags.get("role").cloned().unwrap_or_default();
    let tags = member.tags.iter().filter(|(key, _)| *key != "name");
    let tags: Vec<_> = tags.map(|(key, value)| format!("{key}={value}")).collect();
    let fields = [member.name.clone(), address, role, tags.join(",")];
    let fields = fields.map(|field| field.replace('\t', "\\t").replace('\n', "\\n"));
    format!("{}\n", fields.join("\t")).into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn member_line_has_the_serf_fields() {
        let tags = [("name", "a\tb"), ("role", "web"), ("zone", "x\ny")];
        let tags = tags.map(|(key, value)| (key.into(), value.into())).into();
        let member = api_types::Member {
            name: "a\tb".into(),
            address: "[::1]:7946".into(),
            tags,
            ..api_types::Member::default()
        };
        assert_eq!(line(&member), b"a\\tb\t::1\tweb\trole=web,zone=x\\ny\n");
    }
}
