#!/usr/bin/env bash
# stages.sh [NAME…] runs the named stages, or all of them. The first two have their own namespaces. "install" creates the
# cluster that the later ones use and leave healthy. Run "restore" before "backup", after which the archive may need --log.
set -euo pipefail
# shellcheck source=scripts/kubernetes/common.bash
. "$(dirname "${BASH_SOURCE[0]}")/common.bash"
# shellcheck source=scripts/kubernetes/checks.bash
. "$(dirname "${BASH_SOURCE[0]}")/checks.bash"
require_isolation

stages=(manifest single install upgrade drain staging scale crash monitor quorum restore backup rotate)
worker=/repo/scripts/kubernetes/worker.sh

# The previous release's manifest is upgraded under that release's client, and is then adopted by Helm and secured.
stage_manifest() {
  local heading='Without Helm, and upgrading from 0.7'
  remove_namespace legacy
  use_namespace legacy http
  page "$heading" 1
  sed 's|image: cairn.*|image: registry.example/cairn:previous|' /lab/old.yaml | kubectl apply -f -
  healthy 3
  write_events
  copy_volumes legacy-copy
  DRILL=/lab/old/cairn drill upgrade_manifest "$heading"
  page "$heading" 4
  page Connect 1
  use_namespace legacy https
  healthy 3
  check_events
  await "tokens are required" requires_token
  remove_namespace legacy false
}

# The copied volumes contain the original's full addresses, so only the nodes themselves can keep the two clusters apart.
upgrade_manifest() {
  kubectl get secret cairn -o json | jq '.metadata |= {name}' | kubectl -n legacy-copy create -f -
  sed 's|image: cairn:|image: registry.example/cairn:|' deploy/kubernetes.yaml | kubectl -n legacy-copy apply -f -
  page "$1" 2
  check_copy legacy-copy http
  expect "releases" "$(status | jq -r '[.members[].version] | unique[]')" "$(cairn-node -version | awk 'NR == 1 { print $2 }')"
  page "$1" 3
}

requires_token() { [ "$(curl -s --max-time 10 --cacert ca.crt -o /dev/null -w '%{http_code}' "$CAIRN_NODE/v1/cluster")" = 401 ]; }

# One worker suffices, the printed instructions work, and neither an upgrade nor a reinstallation replaces a Secret.
stage_single() {
  local before
  remove_namespace single
  use_namespace single
  kubectl cordon worker-2 worker-3
  trap 'KUBECONFIG=/lab/kubeconfig kubectl uncordon worker-2 worker-3' EXIT
  page Install 2
  helm get notes cairn | grep '^  ' | bash -euo pipefail
  use_credentials
  expect "workers in use" "$(workers_in_use)" 1
  write_events
  before=$(secrets cairn cairn-ca cairn-tls)
  helm uninstall cairn --cascade foreground --wait
  page Install 2
  expect "Secrets after a reinstallation" "$(secrets cairn cairn-ca cairn-tls)" "$before"
  healthy 3
  check_events
  kubectl delete secret cairn-ca cairn-tls
  refused 'the Secret cairn-ca is missing' page Upgrade
  kubectl delete secret cairn
  refused 'the Secret cairn is missing' helm upgrade cairn deploy/chart --reuse-values --set tls.existingSecret=own
  remove_namespace single false
}

stage_install() {
  remove_namespace production
  use_namespace production
  page Install 1
  page Connect 1
  forward_port
  page Connect 3
  use_credentials
  healthy 3
  requires_token || fail "a request without a token was not rejected"
  cairn group put audit --category ledger # a recovery or restore must pause it
  expect "zones" "$(status | jq -c '[.members[].zone] | sort')" '["zone-1","zone-2","zone-3"]'
  write_events
  await_archive
}

stage_upgrade() {
  local before
  before=$(secrets cairn cairn-ca cairn-tls)
  helm upgrade cairn deploy/chart --reuse-values --set image.tag="$(sed -n 's/^appVersion: //p' deploy/chart/Chart.yaml)" >/dev/null # as after a rollback
  sed -i 's/^appVersion: .*/appVersion: next/' deploy/chart/Chart.yaml
  drill upgrade_chart
  expect "images" "$(kubectl get pods -o json | jq -r '[.items[].spec.containers[].image] | unique[]')" registry.example/cairn:next
  expect "Secrets after an upgrade" "$(secrets cairn cairn-ca cairn-tls)" "$before"
}

upgrade_chart() {
  page Upgrade
  healthy 3
}

stage_drain() { drill drain_workers; }

drain_workers() {
  local name
  for name in worker-{1..3}; do
    WORKER=$name page 'Drain a worker'
    expect "workers in use after draining $name" "$(workers_in_use)" 3
  done
}

stage_staging() {
  copy_volumes staging
  drill start_staging
}

# The copies start while their originals restart, which is when a copy could take its original's place.
start_staging() {
  kubectl rollout restart statefulset/cairn
  for n in 1 2 3; do block 'A copy for staging' "$n"; done | bash -euo pipefail
  kubectl rollout status statefulset/cairn --timeout 10m
  cp admin.token ../staging
  (
    use_namespace staging
    page Connect 1
  )
  check_copy staging https
}

stage_scale() {
  local number
  for number in 4 5; do "$worker" start "$number"; done
  drill scale
  for number in 4 5; do "$worker" kill "$number"; done
  kubectl delete node worker-4 worker-5
}

scale() {
  page Scale 1
  healthy 5
  page Scale 2
  healthy 3
}

stage_crash() { drill kill_leader; }

# The leader's worker dies. Appends continue without it, and its pod returns once the worker has been replaced.
kill_leader() {
  local leader name
  leader=$(status | jq -r .leader)
  name=$(kubectl get pod "$leader" -o 'jsonpath={.spec.nodeName}')
  "$worker" kill "${name#worker-}"
  await "there is a new leader" status_is ".leader != \"\" and .leader != \"$leader\""
  write_events
  WORKER=$name page 'Lost a worker'
  await "the pod is recreated" quietly kubectl wait "pod/$leader" --for 'jsonpath={.status.phase}=Pending'
  "$worker" start "${name#worker-}"
  healthy 3
}

stage_rotate() { drill rotate; }

# A volume is replaced during a rotation of the secret, so the new node never has the old secret.
rotate() {
  local fingerprint kept certificate
  fingerprint=$(status | jq -e .secret.in_use)
  page 'Secrets and certificates' 2
  page 'Lost a volume'
  healthy 3
  await "the new secret is in use" status_is ".secret | .in_use != $fingerprint and .next == null"
  kept=$(secrets cairn cairn-ca)
  certificate=$(served_certificate)
  page 'Secrets and certificates' 1
  expect "the secret and the CA after a renewal" "$(secrets cairn cairn-ca)" "$kept"
  await "the new certificate is served" serves_other_than "$certificate"
}

served_certificate() { curl -fsS --max-time 30 --cacert ca.crt -o /dev/null -w '%{certs}' "$CAIRN_NODE/healthz" | grep -m 1 '^Serial Number'; }
serves_other_than() { served_certificate | grep -vxF "$1"; }

# The Prometheus Operator's resource types are stand-ins without a schema, so curl scrapes as the PodMonitor specifies.
stage_monitor() {
  local endpoint token
  jq -n '("PodMonitor", "PrometheusRule") | (ascii_downcase + "s") as $plural | {
    apiVersion: "apiextensions.k8s.io/v1", kind: "CustomResourceDefinition", metadata: {name: "\($plural).monitoring.coreos.com"},
    spec: {group: "monitoring.coreos.com", scope: "Namespaced", names: {kind: ., $plural}, versions: [{name: "v1", served: true, storage: true,
      schema: {openAPIV3Schema: {type: "object", "x-kubernetes-preserve-unknown-fields": true}}}]}}' | kubectl apply -f -
  await "the resource types exist" quietly kubectl get podmonitors,prometheusrules
  page Monitor 1
  endpoint=$(kubectl get podmonitor cairn -o 'jsonpath={.spec.podMetricsEndpoints[0]}')
  token=$(kubectl get secret "$(jq -r .authorization.credentials.name <<<"$endpoint")" -o 'jsonpath={.data.token}' | base64 -d)
  curl -fsS --max-time 30 --cacert ca.crt -H "Authorization: Bearer $token" -o metrics \
    "$(jq -r '"\(.scheme)://\(.tlsConfig.serverName):7070/metrics"' <<<"$endpoint")"
  expect "memory limit in MiB" "$(awk '$1 == "go_gc_gomemlimit_bytes" { print int($2 / 1048576) }' metrics)" $((2048 * 9 / 10))
  page Monitor 2
  expect "nodes in the report" "$(busybox unzip -l report.zip | grep -c stacks.txt)" 3
  forward_port
  # Without DNS, as on an operator's computer, only the forwarded port is reachable.
  unshare --mount sh -ec 'echo "hosts: files" >nsswitch.conf; mount --bind nsswitch.conf /etc/nsswitch.conf
    cairn cluster report - --seconds 0 --node https://127.0.0.1:7070' >forwarded.zip
  expect "nodes in the forwarded report" "$(busybox unzip -l forwarded.zip | grep -c stacks.txt)" 1
}

stage_quorum() {
  await_archive
  kubectl delete pvc data-cairn-1 data-cairn-2 --wait=false
  kubectl delete pod cairn-1 cairn-2
  kubectl wait pod/cairn-0 --for condition=Ready=false --timeout 5m
  refused CAIRN_MAINTENANCE kubectl exec cairn-0 -- /cairn recover
  NAMESPACE=staging refused 'the current namespace is production' page Restore 1
  page 'Lost the quorum' 1
  page 'Lost the quorum' 2
  resume
}

# Everything but the bucket and the saved Secrets is lost. Clients keep their token and CA.
stage_restore() {
  await_archive
  page 'Back up' 1
  kubectl delete namespace production
  kubectl create namespace production
  kubectl create -f secrets.yaml
  block Install 1 | sed 's/ --wait//; /cluster status/d' | bash -euo pipefail
  await "the empty nodes wait for a restore" quietly waits_for_restore
  page Restore 1
  page Restore 2
  resume
}

waits_for_restore() { kubectl logs cairn-0 | grep 'but the archive is not'; }

stage_backup() {
  (
    rm -rf backup
    forward_port
    page 'Back up' 2
    cairn check backup
  )
  kill_restore
  cairn append ledger-1 --type AfterBackup --timeout 1m # check_events fails if the old volumes or the archive are used
  page Restore 1
  page Restore 3
  resume
}

# A pod's restart kills a command that has unpacked a backup, and the node deletes those files.
kill_restore() {
  local volume
  volume=/lab/volumes/$(kubectl get pvc data-cairn-0 -o 'jsonpath={.spec.volumeName}')
  exec 3> >(quietly kubectl exec -i cairn-0 -- /cairn restore -)
  head -c 1024 backup.tar >&3
  await "the command has files" compgen -G "$volume/cairn-scratch-*/log"
  kubectl delete pod cairn-0
  exec 3>&-
  healthy 3
  expect "temporary files" "$(find "$volume" -maxdepth 1 -name 'cairn-scratch-*')" ''
}

resume() {
  healthy 3
  check_events
  expect "work is paused" "$(status | jq .held)" true
  write_events
  await_archive
  page 'After a recovery or restore'
  await "work has resumed" status_is '.held | not'
  drill healthy 3
}

run_stage() {
  case $1 in
    manifest | single | install) "stage_$1" ;;
    *)
      [ -s /lab/home/production/ledger ] || fail "run the stage install first"
      use_namespace production
      write_events
      "stage_$1"
      healthy 3
      check_events
      ;;
  esac
}

save_diagnostics() {
  kubectl get pods --all-namespaces -o wide
  kubectl get events --all-namespaces >/logs/events.log
  tail -n 300 /lab/worker-*/var/log/pods/*/cairn/*.log >/logs/pods.log
}

main() {
  local name
  for name in "${@:-${stages[@]}}"; do
    [[ " ${stages[*]} " == *" $name "* ]] || fail "there is no stage $name; the stages are: ${stages[*]}"
    say "stage $name"
    # A separate process keeps 'set -e' in effect inside the condition.
    if ! "$0" --call run_stage "$name"; then
      save_diagnostics || true
      fail "stage $name FAILED"
    fi
    say "stage $name passed"
  done
  [ $# = 0 ] || return 0
  expect "blocks of the page that were not run" "$(blocks | cut -f1 | uniq | grep -vxFf /lab/used-blocks)" 'Build the image 1'
  say "all stages passed"
}

if [ "${1-}" = --call ]; then
  "${@:2}"
else
  main "$@"
fi
