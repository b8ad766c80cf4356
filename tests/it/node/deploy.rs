//! Checks `deploy/` against the binary: every name, port, probe and setting that it mentions must exist.

use serde_json::Value;
use std::collections::BTreeSet;
use std::process::Command;
use tenure_test_support::process::binary;

const COMPOSE_FILE: &str = include_str!("../../../deploy/compose.yaml");
/// The manifest generated from the Helm chart. CI checks that.
const KUBERNETES_MANIFEST: &str = include_str!("../../../deploy/kubernetes/tenure.yaml");

fn parse_yaml_documents(text: &str) -> Vec<Value> {
    let parse = |part: &str| serde_saphyr::from_str(part).unwrap_or_else(|error| panic!("{part}: {error}"));
    text.split("---\n").filter(|part| part.contains("kind: ") || part.contains("services:")).map(parse).collect()
}

/// Returns the manifest's object of this kind.
fn find_kubernetes_object(kind: &str) -> Value {
    parse_yaml_documents(KUBERNETES_MANIFEST)
        .into_iter()
        .find(|object| object["kind"] == kind)
        .unwrap_or_else(|| panic!("no {kind}"))
}

fn run_tenure(arguments: &[&str], environment: &[(String, String)]) -> (bool, String) {
    let mut command = Command::new(binary());
    command.args(arguments).env_clear().envs(environment.iter().cloned());
    let output = command.output().unwrap();
    let text = String::from_utf8_lossy(&output.stdout).into_owned() + &String::from_utf8_lossy(&output.stderr);
    (output.status.success(), text)
}

/// Returns the settings that these variables produce, and checks that the server knows every variable.
fn resolve_env_settings(environment: &[(String, String)]) -> Value {
    let (fine, said) = run_tenure(&["config", "show", "-o", "json"], environment);
    assert!(fine, "{environment:?}: {said}");
    let shown: Value = serde_json::from_str(&said).unwrap();
    let from_env: BTreeSet<String> = shown["settings"]
        .as_array()
        .unwrap()
        .iter()
        .filter(|setting| setting["source"] == "env")
        .map(|setting| format!("TENURE_{}", setting["name"].as_str().unwrap().to_uppercase().replace('-', "_")))
        .collect();
    let given: BTreeSet<String> = environment.iter().map(|(name, _)| name.clone()).collect();
    assert_eq!(from_env, given, "a variable that the server does not know");
    shown
}

/// Expands compose's `${NAME:-DEFAULT}` as if the variable were unset.
fn expand_to_default(value: &str) -> String {
    let default = value.strip_prefix("${").and_then(|rest| rest.strip_suffix('}')?.split_once(":-"));
    default.map_or(value, |(_, default)| default).to_owned()
}

#[test]
fn compose_file_defines_three_members_with_valid_settings() {
    let compose = &parse_yaml_documents(COMPOSE_FILE)[0];
    let services = compose["services"].as_object().unwrap();
    let shared = compose["x-cluster"].as_object().unwrap();
    let cluster = shared["TENURE_JOIN"].as_str().unwrap();
    let members = services.iter().filter(|(name, _)| name.starts_with("tenure-"));
    assert_eq!(members.clone().count(), 3);
    for (name, service) in members {
        assert!(cluster.contains(&format!("http://{name}:2380")), "{name} is not in {cluster}");
        let own = service["environment"].as_object().unwrap();
        assert_eq!(own["TENURE_NAME"], name.as_str());
        let own = own.iter().filter(|(key, _)| *key != "<<" && !shared.contains_key(*key));
        let text = |(key, value): (&String, &Value)| (key.clone(), expand_to_default(value.as_str().unwrap()));
        let environment: Vec<(String, String)> = own.chain(shared).map(text).collect();
        resolve_env_settings(&environment);
        let volume = service["volumes"][0].as_str().unwrap();
        assert!(volume.ends_with(":/var/lib/tenure") && service["ports"][0].as_str().unwrap().ends_with(":2379"));
    }
    assert_eq!(compose["x-member"]["healthcheck"]["test"][2], "health");
    let dir = tempfile::tempdir().unwrap();
    let text = |word: &Value| word.as_str().unwrap().replace("/var/lib/tenure", dir.path().to_str().unwrap());
    let command: Vec<String> = services["certificates"]["command"].as_array().unwrap().iter().map(text).collect();
    let command: Vec<&str> = command.iter().map(String::as_str).collect();
    for _ in 0..2 {
        let (fine, said) = run_tenure(&command, &[]);
        assert!(fine && dir.path().join("members.crt").exists(), "{said}");
    }
}

#[test]
fn dockerfile_uses_valid_settings_and_commands() {
    let dockerfile = include_str!("../../../deploy/Dockerfile");
    let mut environment = Vec::new();
    let instructions = dockerfile.lines().filter(|line| !line.starts_with('#'));
    for word in instructions.flat_map(str::split_whitespace).filter(|word| word.starts_with("TENURE_")) {
        let (name, value) = word.split_once('=').unwrap();
        environment.push((name.to_owned(), value.to_owned()));
    }
    assert_eq!(environment.len(), 3);
    resolve_env_settings(&environment);
    for line in
        ["USER 65532:65532", "EXPOSE 2379 2380", r#"CMD ["/usr/local/bin/tenure", "health"]"#, r#"CMD ["serve"]"#]
    {
        assert!(dockerfile.contains(line), "{line}");
    }
}

#[test]
fn kubernetes_manifest_has_valid_settings_probes_and_services() {
    let set = find_kubernetes_object("StatefulSet");
    assert_eq!(set["spec"]["replicas"], 3);
    assert_eq!(set["spec"]["podManagementPolicy"], "Parallel", "in order, a quorum never starts");
    let pod = &set["spec"]["template"]["spec"];
    let container = &pod["containers"][0];
    let mut environment: Vec<(String, String)> = container["env"]
        .as_array()
        .unwrap()
        .iter()
        .map(|variable| {
            let value = variable["value"].as_str().unwrap_or("tenure-0").replace("$(TENURE_NAME)", "tenure-0");
            (variable["name"].as_str().unwrap().to_owned(), value)
        })
        .collect();
    let members = find_kubernetes_object("ConfigMap");
    assert_eq!(container["envFrom"][0]["configMapRef"]["name"], members["metadata"]["name"]);
    let variables = members["data"].as_object().unwrap().iter();
    environment.extend(variables.map(|(name, value)| (name.clone(), value.as_str().unwrap().to_owned())));
    let (_, temp_dir) = environment.remove(environment.iter().position(|(name, _)| name == "TMPDIR").unwrap());
    assert!(container["volumeMounts"].as_array().unwrap().iter().any(|mount| mount["mountPath"] == temp_dir));
    // These are for commands that an operator runs in the pod.
    environment
        .retain(|(name, _)| !["TENURE_ENDPOINTS", "TENURE_USER", "TENURE_PASSWORD_FILE"].contains(&name.as_str()));
    resolve_env_settings(&environment);
    let value = |wanted: &str| environment.iter().find(|(name, _)| name == wanted).unwrap().1.as_str();
    let members: Vec<&str> = value("TENURE_JOIN").split(',').collect();
    assert_eq!(members, [0, 1, 2].map(|n| format!("http://tenure-{n}.tenure-peer:2380")));
    assert_eq!((members[0], "3"), (value("TENURE_ADVERTISE_PEER"), value("TENURE_BOOTSTRAP_EXPECT")));
    let routes: BTreeSet<&str> = tenure_api::ROUTES.iter().map(|route| route.path).collect();
    for (probe, path) in [("startupProbe", "/livez"), ("readinessProbe", "/readyz"), ("livenessProbe", "/livez")] {
        assert_eq!(container[probe]["httpGet"]["path"], path);
        assert_eq!(container[probe]["httpGet"]["port"], "client");
        assert!(routes.contains(path));
    }
    let ports: Vec<_> = container["ports"]
        .as_array()
        .unwrap()
        .iter()
        .map(|port| (port["name"].as_str(), port["containerPort"].as_u64()))
        .collect();
    assert_eq!(ports, [(Some("client"), Some(2379)), (Some("peer"), Some(2380)), (Some("metrics"), Some(2381))]);
    assert_eq!(pod["securityContext"]["runAsNonRoot"], true);
    assert_eq!(container["securityContext"]["readOnlyRootFilesystem"], true);
    let labels = &set["spec"]["template"]["metadata"]["labels"];
    let objects = parse_yaml_documents(KUBERNETES_MANIFEST);
    let services: Vec<&Value> = objects.iter().filter(|object| object["kind"] == "Service").collect();
    let headless = services.iter().find(|service| service["metadata"]["name"] == set["spec"]["serviceName"]).unwrap();
    assert_eq!(
        (&headless["spec"]["clusterIP"], &headless["spec"]["publishNotReadyAddresses"]),
        (&"None".into(), &true.into())
    );
    assert!(services.iter().all(|service| &service["spec"]["selector"] == labels));
    let budget = find_kubernetes_object("PodDisruptionBudget");
    assert_eq!((&budget["spec"]["maxUnavailable"], &budget["spec"]["selector"]["matchLabels"]), (&1.into(), labels));
    let policy = find_kubernetes_object("NetworkPolicy");
    let peers = &policy["spec"]["ingress"][0];
    assert_eq!((&peers["from"][0]["podSelector"]["matchLabels"], &peers["ports"][0]["port"]), (labels, &2380.into()));
    assert_eq!(policy["spec"]["ingress"][2]["ports"][0]["port"], 2381, "Prometheus must reach the metrics");
}

#[test]
fn helm_chart_version_matches_the_crate_version() {
    let chart: Value = serde_saphyr::from_str(include_str!("../../../deploy/helm/tenure/Chart.yaml")).unwrap();
    let version = env!("CARGO_PKG_VERSION");
    assert_eq!((&chart["version"], &chart["appVersion"]), (&version.into(), &version.into()));
}

#[test]
fn systemd_unit_uses_valid_server_flags() {
    let unit = include_str!("../../../deploy/systemd/tenure.service");
    let value = |name: &str| unit.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix('=')).unwrap();
    let mut words = value("ExecStart").split_whitespace();
    assert_eq!((words.next(), words.next()), (Some("/usr/local/bin/tenure"), Some("serve")));
    let flags: Vec<&str> = words.collect();
    let (fine, said) = run_tenure(&[&["config", "show"], flags.as_slice()].concat(), &[]);
    assert!(fine, "{said}");
    assert_eq!(value("Type"), "notify");
    assert_eq!((value("User"), value("StateDirectory")), ("tenure", "tenure"));
}

/// `LoadCredential` copies a file only at the start, so a rotated password would never arrive.
#[test]
fn dns_unit_reads_the_password_file_itself() {
    let unit = include_str!("../../../deploy/systemd/tenure-dns.service");
    let value = |name: &str| unit.lines().find_map(|line| line.trim_start_matches('#').strip_prefix(name));
    let (_, file) = value("Environment=").unwrap().split_once("TENURE_PASSWORD_FILE=").unwrap();
    let group = value("SupplementaryGroups=").unwrap();
    assert!(file.starts_with("/etc/") && value("LoadCredential").is_none(), "{file}");
    for command in [format!("chown root:{group} {file}"), format!("chmod 640 {file}")] {
        assert!(unit.contains(&command), "{command}");
    }
}
