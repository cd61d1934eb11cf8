# The steps and assertions that the stages in stages.sh share. They apply to the namespace that use_namespace has selected.

# use_namespace NAME [SCHEME] points kubectl, helm and cairn at a namespace, and enters its working directory.
use_namespace() {
  mkdir -p "/lab/home/$1"
  cd "/lab/home/$1" || exit
  export NAMESPACE=$1 KUBECONFIG=$PWD/kubeconfig CAIRN_NODE=${2:-https}://cairn.$1.svc:7070
  if [ ! -e kubeconfig ]; then
    cp /lab/{kubeconfig,archive.env} .
    mkdir deploy
    cp -r /repo/deploy/{chart,monitoring,kubernetes*.yaml} deploy
    kubectl config set-context lab --namespace "$1" >/dev/null
    kubectl create namespace "$1"
    kubectl label namespace "$1" pod-security.kubernetes.io/enforce=restricted
  fi
  use_credentials
}

use_credentials() {
  unset CAIRN_CA CAIRN_TOKEN
  [ -s ca.crt ] || return 0
  CAIRN_TOKEN=$(cat admin.token)
  export CAIRN_TOKEN CAIRN_CA=$PWD/ca.crt
}

remove_namespace() {
  KUBECONFIG=/lab/kubeconfig kubectl delete namespace "$1" --ignore-not-found --wait="${2:-true}"
  rm -rf "/lab/home/$1"
}

# blocks prints each line of the page's shell blocks, after its heading and the number of its block under that heading.
blocks() {
  awk '/^## / { heading = substr($0, 4); n = 0 } /^```$/ { inside = 0 } inside { print heading " " n "\t" $0 } /^```sh$/ { inside = 1; n++ }' \
    /repo/docs/kubernetes.md
}

# block HEADING [N] prints a shell block of the page, and records that it was used.
block() {
  echo "$1 ${2:-1}" >>/lab/used-blocks
  blocks | sed -n "s/^$1 ${2:-1}\t//p" | grep . || fail "the page has no block ${2:-1} under '$1'"
}

# page HEADING [N…] runs those blocks in one shell. WORKER replaces the page's worker-1, SURVIVOR sets its survivor, and NAMESPACE
# answers its question. A failure within a chain of && does not end a shell, so each block's status is checked.
page() {
  local number numbers=("${@:2}") commands=''
  for number in "${numbers[@]:-1}"; do
    commands+=$(block "$1" "$number")$'\ntest $? = 0\n' || exit
  done
  commands=${commands//worker-1/${WORKER:-worker-1}}
  commands=${commands//survivor=cairn-2/survivor=${SURVIVOR:-cairn-2}}
  echo "\$ ${commands//$'test $? = 0\n'/}"
  timeout 20m bash -euo pipefail -c "$(block 'Maintenance mode')"$'\n'"$commands" <<<"$NAMESPACE"
}

# drill FUNCTION runs a function under load, and fails unless it succeeds and all guarantees hold.
drill() {
  "${DRILL:-cairn}" cluster drill --timeout 1m --rate 5 --output text --report "/logs/drill-$1.html" -- "$0" --call "$@"
}

expect() { # WHAT GOT WANT
  [ "$2" = "$3" ] || fail "$1: got '$2', want '$3'"
}

# refused TEXT COMMAND… checks that a command fails with a message.
refused() {
  local output
  if output=$("${@:2}" 2>&1); then fail "'${*:2}' succeeded, want the error '$1'"; fi
  [[ $output == *"$1"* ]] || fail "'${*:2}': got '$output', want the error '$1'"
}

status() { cairn cluster status --timeout 30s --output json; }
status_is() { quietly status | jq -e "$1"; }

# healthy N waits until the cluster consists of exactly N live voters, all in this namespace.
healthy() {
  local n=$1
  kubectl rollout status statefulset/cairn --timeout 10m >/dev/null
  await "$NAMESPACE has $n healthy voters" status_is ".size == $n and .survives == $((n / 2)) and (.members | length) == $n
    and all(.members[]; .alive and .role != \"non-voter\" and (.http | contains(\".$NAMESPACE.svc\")))"
}

workers_in_use() { kubectl get pods -l app=cairn -o json | jq '[.items[].spec.nodeName] | unique | length'; }

worker_of() { kubectl get pod "$1" -o 'jsonpath={.spec.nodeName}'; }

volume_of() { kubectl get pvc "data-$1" -o 'jsonpath={.spec.volumeName}'; }

# pod_ids changes whenever a pod is replaced.
pod_ids() { kubectl get pods -l app=cairn -o 'jsonpath={.items[*].metadata.uid}'; }

# pin_volume POD makes the pod's volume a local disk, which the other existing workers cannot mount.
pin_volume() { kubectl label node -l "kubernetes.io/hostname!=$(worker_of "$1")" --overwrite "without-$(volume_of "$1")=true" >/dev/null; }

# check_claims checks that all claims have the size that the release's values specify, including those that were replaced.
check_claims() {
  expect "sizes of the claims" "$(kubectl get pvc -l app=cairn -o json | jq -r '[.items[].spec.resources.requests.storage] | unique[]')" \
    "$(helm get values cairn --all -o json | jq -r .storage.size)"
}

# upgrade FLAG… changes values of the release without waiting.
upgrade() { helm upgrade cairn deploy/chart --reset-then-reuse-values "$@" >/dev/null; }

secrets() { kubectl get secret "$@" -o json | jq -c '[(.items // [.])[].data]' | sha256sum; }

# write_events extends the stream that must survive everything, and records its contents for check_events.
write_events() {
  for _ in 1 2 3; do cairn append ledger-1 --type Noted --data "{\"n\":$RANDOM}" --timeout 1m >/dev/null; done
  read_events >ledger
  [ -s ledger ] || fail "ledger-1 is empty"
}

read_events() { cairn read ledger-1 --timeout 1m "$@" | jq -c '{id, position, version, data}'; }

# check_events compares that stream on each node.
check_events() {
  local address addresses
  addresses=$(status | jq -er '.members[].http')
  for address in $addresses; do
    await "$address resolves" quietly cairn cluster status --pin --node "$address" --timeout 3s
    read_events --pin --node "$address" | diff ledger - || fail "$address has other events than were written"
  done
}

await_archive() { await "the archive has the events" status_is ".archive.position >= $(tail -n 1 ledger | jq .position)"; }

# forward_port runs the page's port-forward until the stage ends.
forward_port() {
  bash -c "exec $(block Connect 2)" >>/logs/port-forward.log 2>&1 &
  # shellcheck disable=SC2064 # the process ID is meant to be expanded now
  trap "kill $!" EXIT
  await "the port is forwarded" quietly curl -fsS --max-time 10 --cacert ca.crt https://127.0.0.1:7070/healthz
}

# start_prometheus runs Prometheus until the shell exits. It translates the release's PodMonitor and PrometheusRule as the
# Prometheus Operator does, which copies the token into the configuration byte for byte.
start_prometheus() {
  local directory
  directory=$(mktemp -d -p "$PWD")
  kubectl get prometheusrule cairn -o json | jq .spec >"$directory/rules.json"
  kubectl get secrets -o json | jq '.items | map({key: .metadata.name, value: .data}) | from_entries' >"$directory/secrets.json"
  kubectl get podmonitor cairn -o json >"$directory/monitor.json"
  jq -j --slurpfile secrets "$directory/secrets.json" '.spec.podMetricsEndpoints[0].tlsConfig.ca.secret | $secrets[0][.name][.key] | @base64d' \
    "$directory/monitor.json" >"$directory/ca.crt"
  jq --slurpfile secrets "$directory/secrets.json" '.metadata as $monitor | .spec.selector.matchLabels as $labels | .spec.podMetricsEndpoints[0] | {
    global: {scrape_interval: "5s", evaluation_interval: "5s"},
    rule_files: ["rules.json"],
    scrape_configs: [{
      job_name: "\($monitor.namespace)/\($monitor.name)",
      kubernetes_sd_configs: [{role: "pod", kubeconfig_file: "/lab/kubeconfig", namespaces: {names: [$monitor.namespace]}}],
      scheme,
      tls_config: {ca_file: "ca.crt", server_name: .tlsConfig.serverName},
      authorization: {credentials: (.authorization.credentials | $secrets[0][.name][.key] | @base64d)},
      relabel_configs: [
        ($labels | to_entries[] | {action: "keep", source_labels: ["__meta_kubernetes_pod_label_\(.key)"], regex: .value}),
        {action: "keep", source_labels: ["__meta_kubernetes_pod_container_port_name"], regex: .port},
        (.relabelings[] | {action, source_labels: .sourceLabels, target_label: .targetLabel})]}]}' \
    "$directory/monitor.json" >"$directory/prometheus.json"
  prometheus --config.file "$directory/prometheus.json" --storage.tsdb.path "$directory/data" --web.listen-address 127.0.0.1:9090 >>/logs/prometheus.log 2>&1 &
  # shellcheck disable=SC2064 # the process ID is meant to be expanded now
  trap "kill $!" EXIT
}

query() { curl -fsS --max-time 10 http://127.0.0.1:9090/api/v1/query --data-urlencode "query=$1" | jq .data.result; }
query_is() { quietly query "$1" | jq -e "$2"; }

# copy_volumes NAMESPACE imitates a group snapshot: it copies the three volumes into new claims while the workers are frozen.
copy_volumes() {
  local from to i state
  remove_namespace "$1"
  (use_namespace "$1")
  kubectl get pvc data-cairn-{0..2} -o json |
    jq '.items[] | {apiVersion, kind, metadata: (.metadata | {name, labels}), spec: (.spec | {accessModes, resources})}' | kubectl -n "$1" create -f -
  kubectl -n "$1" wait pvc --all --for 'jsonpath={.status.phase}=Bound' --timeout 5m
  read -ra from <<<"$(kubectl get pvc data-cairn-{0..2} -o 'jsonpath={.items[*].spec.volumeName}')"
  read -ra to <<<"$(kubectl -n "$1" get pvc data-cairn-{0..2} -o 'jsonpath={.items[*].spec.volumeName}')"
  (
    trap 'tee /sys/fs/cgroup/freezer/worker-*/freezer.state <<<THAWED >/dev/null' EXIT
    tee /sys/fs/cgroup/freezer/worker-*/freezer.state <<<FROZEN >/dev/null
    for state in /sys/fs/cgroup/freezer/worker-*/freezer.state; do await "the workers are frozen" grep FROZEN "$state"; done
    for i in 0 1 2; do cp -aT --sparse=always "/lab/volumes/${from[i]}" "/lab/volumes/${to[i]}"; done
  )
  cp ledger "/lab/home/$1"
}

# check_copy NAMESPACE SCHEME checks that a copy has the events, and that deleting them there leaves the original unchanged.
check_copy() {
  (
    use_namespace "$@"
    healthy 3
    check_events
    cairn delete ledger-1 --yes --timeout 1m
  )
  healthy 3
  check_events
  remove_namespace "$1" false
}
