//! Parses the location of an archive, and reads S3 settings from the usual `AWS_*` variables.

use std::path::Path;

use hypernode_cli_support::error::CommandError;
use hypernode_cli_support::exit::Exit;
use hypernode_node::archive::object_store::ObjectStore;
use hypernode_node::archive::objects::HEAD_OBJECT_NAME;
use hypernode_node::archive::s3::Bucket;

const DEFAULT_S3_REGION: &str = "us-east-1";

/// Parses an archive's location: a directory, or `s3://bucket/prefix`.
#[allow(
    clippy::disallowed_methods,
    reason = "a secret must not stand on a command line, where all users see it"
)]
pub(crate) fn parse(url: &str, endpoint: Option<String>) -> Result<ObjectStore, CommandError> {
    parse_with_env(url, endpoint, &|name| std::env::var(name).ok())
}

fn parse_with_env(
    url: &str,
    endpoint: Option<String>,
    environment: &dyn Fn(&str) -> Option<String>,
) -> Result<ObjectStore, CommandError> {
    // A stored archive may lie in a directory with blanks or a CR around its name.
    let url = if has_head(url) && !has_head(url.trim()) { url } else { url.trim() };

    let (scheme, rest) = url.split_once("://").unwrap_or(("file", url));
    let has_colon = rest.split('/').next().is_some_and(|first| first.contains(':'));
    match scheme.to_ascii_lowercase().as_str() {
        "s3" => parse_bucket(rest, endpoint, environment).map(ObjectStore::S3),
        // A mistyped `s3:/bucket` must not be taken for a local directory.
        "file" if rest.trim().is_empty() || rest.to_ascii_lowercase().starts_with("s3:") => {
            Err(location_failure())
        }
        "file" if !url.contains("://") && has_colon => Err(location_failure().action(
            "mount another machine's directory first; for a local name with a colon, begin with ./",
        )),
        "file" if endpoint.is_some() => {
            Err(location_failure().action("with --endpoint, write s3:// before the bucket"))
        }
        "file" => Ok(ObjectStore::Directory(rest.into())),
        "http" | "https" => {
            Err(location_failure().action("the address of the server goes to --endpoint"))
        }
        _ => Err(location_failure()),
    }
}

fn has_head(dir: &str) -> bool {
    Path::new(dir).join(HEAD_OBJECT_NAME).is_file()
}

fn location_failure() -> CommandError {
    CommandError::usage("an archive is in a directory, or at s3://BUCKET/PREFIX")
}

fn parse_bucket(
    path: &str,
    endpoint: Option<String>,
    environment: &dyn Fn(&str) -> Option<String>,
) -> Result<Bucket, CommandError> {
    let first_set = |names: &[&str]| {
        names
            .iter()
            .filter_map(|name| environment(name))
            .map(|text| text.trim().to_owned())
            .find(|text| !text.is_empty())
    };
    let secret = |name: &str| {
        first_set(&[name]).ok_or_else(|| {
            CommandError::new(Exit::Configuration, "configuration", format!("{name} is not set"))
                .action("set it in the environment; sudo passes it on only with -E")
        })
    };

    let parts: Vec<&str> = path.split('/').filter(|part| !part.is_empty()).collect();
    let Some((name, prefix)) = parts.split_first().filter(|(name, _)| is_word(name)) else {
        return Err(CommandError::usage("s3:// is followed by the name of a bucket: letters, digits, and . - _")
            .action("a server goes to --endpoint, and its keys into AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY"));
    };
    if parts.iter().any(|part| matches!(*part, "." | "..")) {
        return Err(CommandError::usage("a prefix has no . or .. between its slashes"));
    }

    let region =
        first_set(&["AWS_REGION", "AWS_DEFAULT_REGION"]).unwrap_or(DEFAULT_S3_REGION.to_owned());
    if !is_word(&region) {
        return Err(CommandError::new(
            Exit::Configuration,
            "configuration",
            "AWS_REGION is no region",
        )
        .action(format!("write one such as {DEFAULT_S3_REGION}")));
    }

    Ok(Bucket {
        endpoint: endpoint
            .or_else(|| first_set(&["AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL"]))
            .map(|endpoint| normalize_endpoint(&endpoint))
            .transpose()?,
        region,
        name: (*name).to_owned(),
        prefix: prefix.join("/"),
        access_key: secret("AWS_ACCESS_KEY_ID")?,
        secret_key: secret("AWS_SECRET_ACCESS_KEY")?,
        session_token: first_set(&["AWS_SESSION_TOKEN"])
            .filter(|token| !token.contains(char::is_control)),
        certificates: first_set(&["AWS_CA_BUNDLE"]),
    })
}

/// An endpoint without its last slash. One without a scheme gets `https`.
fn normalize_endpoint(text: &str) -> Result<String, CommandError> {
    let (scheme, rest) = text.trim().split_once("://").unwrap_or(("https", text.trim()));
    let scheme = scheme.to_ascii_lowercase();
    let rest = rest.trim_end_matches('/');
    let is_plain =
        rest.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-_:[]/".contains(&byte));
    if !["http", "https"].contains(&scheme.as_str()) || !is_plain || rest.is_empty() {
        return Err(CommandError::usage(
            "an endpoint is such as https://s3.example.org or http://192.168.1.5:9000, without keys",
        ));
    }
    Ok(format!("{scheme}://{rest}"))
}

fn is_word(text: &str) -> bool {
    text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-_".contains(&byte))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn seen(url: &str, endpoint: Option<&str>) -> Option<String> {
        let environment = |name: &str| name.contains("KEY").then(|| "k".to_owned());
        Some(match parse_with_env(url, endpoint.map(str::to_owned), &environment).ok()? {
            ObjectStore::Directory(dir) => dir.display().to_string(),
            ObjectStore::S3(it) => {
                format!("{} {} {}", it.endpoint.unwrap_or_default(), it.name, it.prefix)
            }
        })
    }

    #[test]
    fn place_is_read_as_people_write_it() {
        assert_eq!(
            seen("S3://b//a/c/", Some("s3.example.org/")).unwrap(),
            "https://s3.example.org b a/c"
        );
        assert_eq!(seen("s3://b", Some("http://[::1]:9000")).unwrap(), "http://[::1]:9000 b ");
        assert_eq!(
            ["file:///mnt/a", "/mnt/a", " /mnt/a", "/mnt/a\r"].map(|it| seen(it, None)),
            ["/mnt/a"; 4].map(|it| Some(it.to_owned()))
        );
        for url in [
            "",
            "s3://",
            "s3:/b",
            "s3://k:s@b/a",
            "s3://b/../c",
            "https://s3.example.org/b",
            "gs://b",
            "pi@host:backup",
        ] {
            assert_eq!(seen(url, None), None, "{url}");
        }
        for (url, endpoint) in
            [("b/a", "http://x"), ("s3://b", "ftp://x"), ("s3://b", "http://k:s@x")]
        {
            assert_eq!(seen(url, Some(endpoint)), None, "{url} {endpoint}");
        }
    }
}
