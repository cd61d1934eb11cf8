#!/usr/bin/env bash
# stages.sh [NAME…] runs the named stages, or all of them. Those before "install" have their own namespaces. It creates the
# cluster that the later ones use and leave healthy. Run "restore" before "backup", after which the archive may need --log.
set -euo pipefail
# shellcheck source=scripts/kubernetes/common.bash
. "$(dirname "${BASH_SOURCE[0]}")/common.bash"
# shellcheck source=scripts/kubernetes/checks.bash
. "$(dirname "${BASH_SOURCE[0]}")/checks.bash"
require_isolation

stages=(manifest previous gitops single repair install upgrade degraded drain grow staging scale crash monitor quorum workers restore backup rotate)
worker=/repo/scripts/kubernetes/worker.sh

# The previous release's manifest is upgraded under that release's client, and is then adopted by Helm and secured.
stage_manifest() {
  local heading='Without Helm'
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

# An installation of the previous chart keeps its values and its credentials, which that chart stored in its revisions.
stage_previous() {
  local before pods
  remove_namespace previous
  use_namespace previous
  helm install cairn /lab/old-chart --wait --set image.repository=registry.example/cairn,image.tag=previous,tls.extraNames='{db.example}' >/dev/null
  page Connect 1
  use_credentials
  write_events
  before=$(secrets cairn cairn-ca cairn-tls)
  pods=$(pod_ids)
  helm upgrade cairn deploy/chart --reuse-values >/dev/null
  helm rollback cairn 1
  expect "Secrets after a rollback to the previous chart" "$(secrets cairn cairn-ca cairn-tls)" "$before"
  expect "pods after a change of the chart alone" "$(pod_ids)" "$pods"
  page 'Secrets and certificates' 4
  before=$(secrets cairn cairn-ca cairn-tls)
  DRILL=/lab/old/cairn drill upgrade_chart
  expect "Secrets after the upgrade" "$(secrets cairn cairn-ca cairn-tls)" "$before"
  check_events
  remove_namespace previous false
}

# A tool that only renders the chart cannot generate credentials, and never changes those that it is given.
stage_gitops() {
  local before
  remove_namespace gitops
  use_namespace gitops
  refused 'would replace the credentials' helm template cairn deploy/chart
  page GitOps 1 2
  kubectl rollout status statefulset/cairn --timeout 10m
  page Connect 1
  use_credentials
  write_events
  before="$(secrets cairn cairn-tls) $(pod_ids)"
  page GitOps 2
  healthy 3
  expect "Secrets and pods after a second rendering" "$(secrets cairn cairn-tls) $(pod_ids)" "$before"
  check_events
  remove_namespace gitops false
}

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

# A node that has lost its Raft log rejoins, and deletes its old data without a shell, so that an erasure completes. The
# cluster has no archive, for which an erasure may wait 15 minutes after a restart.
stage_repair() {
  local volume server
  remove_namespace repair
  use_namespace repair
  page Install 2 >/dev/null
  page Connect 1
  use_credentials
  healthy 3
  write_events
  volume=/lab/volumes/$(volume_of cairn-1)
  server=$(status | jq -e '.members[] | select(.id == "cairn-1").server')
  rm -r "$volume/node/raft/wal"
  kubectl delete pod cairn-1
  await "cairn-1 has rejoined" status_is "all(.members[]; .server != $server)"
  healthy 3
  cairn append user-1 --type Registered --data '{"name":"Ada"}' --timeout 1m
  cairn erase --stream user-1 --reason test --yes --wait --timeout 5m >/dev/null
  expect "old data" "$(find "$volume" -name '*.diverged*')" ''
  check_events
  remove_namespace repair false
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

stage_degraded() { drill upgrade_degraded; }

# A taint keeps cairn-0 pending. No upgrade may take a second pod down, and those that repair the cluster must be possible.
upgrade_degraded() {
  local name pods
  name=$(worker_of cairn-0)
  kubectl taint node "$name" repair=needed:NoSchedule
  kubectl delete pod cairn-0
  await "cairn-0 is pending" quietly kubectl wait pod/cairn-0 --for 'jsonpath={.status.phase}=Pending'
  pods=$(pod_ids)
  refused 'cairn-0 is not ready' upgrade --set podAnnotations.changed=yes
  upgrade --set service.annotations.changed=yes
  expect "pods after the upgrades" "$(pod_ids)" "$pods"
  echo 'tolerations: [{key: repair, operator: Exists}]' >repair.yaml
  page 'Upgrade while a pod is down'
  kubectl taint node "$name" repair-
  healthy 3
  expect "pods with the new values" "$(kubectl get pods -o json | jq '[.items[].spec.tolerations[] | select(.key == "repair")] | length')" 3
  upgrade --set image.tag=mistyped
  await "cairn-2 has the wrong image" quietly kubectl wait pod/cairn-2 --for 'jsonpath={.spec.containers[0].image}=registry.example/cairn:mistyped'
  upgrade --set image.tag=
  await "cairn-2 is ready again" quietly kubectl wait pod/cairn-2 --for condition=Ready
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

# The later stages replace and add volumes, and check_claims then expects the new size. Run this before "staging", whose
# "kubectl rollout restart" changes the pod template, so that a recreated StatefulSet restarts the pods.
stage_grow() {
  local pods
  pods=$(pod_ids)
  refused 'grow-the-volumes' upgrade --set storage.size=100Gi
  page 'Grow the volumes'
  page 'Grow the volumes'
  healthy 3
  expect "pods after growing the volumes" "$(pod_ids)" "$pods"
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
  check_claims
  refused 'still a member' upgrade --set replicas=3
  page Scale 2
  healthy 3
}

stage_crash() { drill kill_leader; }

# The leader's worker dies. Appends continue without it, and its pod returns once the worker has been replaced.
kill_leader() {
  local leader name
  leader=$(status | jq -r .leader)
  name=$(worker_of "$leader")
  "$worker" kill "${name#worker-}"
  await "there is a new leader" status_is ".leader != \"\" and .leader != \"$leader\""
  write_events
  WORKER=$name page 'Lost a worker'
  await "the pod is recreated" quietly kubectl wait "pod/$leader" --for 'jsonpath={.status.phase}=Pending'
  "$worker" start "${name#worker-}"
  healthy 3
}

stage_rotate() {
  page 'Secrets and certificates' 2
  drill rotate
  cp new-ca/ca.crt ca.crt
  rm -r new-ca
}

# A volume is replaced during a rotation of the secret, so the new node never has the old secret. A rollback to a revision from
# before all rotations then reverts none of them.
rotate() {
  local revision fingerprint kept certificate number
  upgrade
  revision=$(helm status cairn -o json | jq .version)
  fingerprint=$(status | jq -e .secret.in_use)
  page 'Secrets and certificates' 4
  page 'Lost a volume'
  healthy 3
  await "the new secret is in use" status_is ".secret | .in_use != $fingerprint and .next == null"
  kept=$(secrets cairn cairn-ca)
  certificate=$(served_certificate)
  page 'Secrets and certificates' 1
  expect "the secret and the CA after a renewal" "$(secrets cairn cairn-ca)" "$kept"
  await "the new certificate is served" serves_other_than "$certificate"
  page 'Secrets and certificates' 3
  for number in 0 1 2; do
    await "cairn-$number uses the new CA" quietly curl -fsS --max-time 10 --cacert new-ca/ca.crt "https://cairn-$number.cairn-nodes.$NAMESPACE.svc:7070/healthz"
  done
  kept=$(secrets cairn cairn-ca cairn-tls)
  helm rollback cairn "$revision" --wait
  expect "Secrets after a rollback" "$(secrets cairn cairn-ca cairn-tls)" "$kept"
  page 'Secrets and certificates' 5
}

served_certificate() { curl -fsS --max-time 30 --cacert ca.crt -o /dev/null -w '%{certs}' "$CAIRN_NODE/healthz" | grep -m 1 '^Serial Number'; }
serves_other_than() { served_certificate | grep -vxF "$1"; }

# The Prometheus Operator's resource types are stand-ins without a schema.
stage_monitor() {
  jq -n '("PodMonitor", "PrometheusRule") | (ascii_downcase + "s") as $plural | {
    apiVersion: "apiextensions.k8s.io/v1", kind: "CustomResourceDefinition", metadata: {name: "\($plural).monitoring.coreos.com"},
    spec: {group: "monitoring.coreos.com", scope: "Namespaced", names: {kind: ., $plural}, versions: [{name: "v1", served: true, storage: true,
      schema: {openAPIV3Schema: {type: "object", "x-kubernetes-preserve-unknown-fields": true}}}]}}' | kubectl apply -f -
  await "the resource types exist" quietly kubectl get podmonitors,prometheusrules
  page Monitor 1
  (
    start_prometheus
    await "Prometheus scrapes all nodes" query_is 'up == 1' 'map(.metric.instance) | sort == ["cairn-0", "cairn-1", "cairn-2"]'
    await "the rules see a healthy cluster" query_is 'cairn:survivable_failures == 1 unless on () ALERTS{severity="critical"}' 'length == 1'
    expect "memory limit in MiB" "$(query 'max(floor(go_gc_gomemlimit_bytes / 1048576))' | jq -r '.[].value[1]')" $((2048 * 9 / 10))
    expect "years until the certificate expires" "$(query 'round(max(cairn_certificate_expiry_timestamp_seconds - time()) / 86400 / 365)' | jq -r '.[].value[1]')" 2
  )
  page Monitor 2
  expect "nodes in the report" "$(busybox unzip -l report.zip | grep -c stacks.txt)" 3
  forward_port
  # Without DNS, as on an operator's computer, only the forwarded port is reachable.
  unshare --mount sh -ec 'echo "hosts: files" >nsswitch.conf; mount --bind nsswitch.conf /etc/nsswitch.conf
    cairn cluster report - --seconds 0 --node https://127.0.0.1:7070' >forwarded.zip
  expect "nodes in the forwarded report" "$(busybox unzip -l forwarded.zip | grep -c stacks.txt)" 1
}

# One volume is lost, and another still has the old cluster's data. All workers are alive.
stage_quorum() {
  await_archive
  kubectl delete pvc data-cairn-1 --wait=false
  rm -r "/lab/volumes/$(volume_of cairn-2)/node/raft/wal"
  # Without the cordon, cairn-2 can restart and rejoin while cairn-1 is still draining, so that the quorum is never lost.
  kubectl cordon --selector kubernetes.io/hostname
  kubectl delete pod cairn-1 cairn-2
  kubectl uncordon --selector kubernetes.io/hostname
  kubectl wait pod/cairn-0 --for condition=Ready=false --timeout 5m
  refused CAIRN_MAINTENANCE kubectl exec cairn-0 -- /cairn recover
  NAMESPACE=staging refused 'the current namespace is production' page Restore 2
  SURVIVOR=cairn-0 page 'Lost the quorum' 1 2 3
  resume
}

# Two workers die with their disks. The survivor accepts appends before they are replaced.
stage_workers() {
  local pod name lost volumes
  await_archive
  lost=("$(worker_of cairn-0)" "$(worker_of cairn-1)")
  for pod in cairn-{0..2}; do pin_volume "$pod"; done
  for name in "${lost[@]}"; do "$worker" kill "${name#worker-}"; done
  kubectl wait node "${lost[@]}" --for condition=Ready=Unknown --timeout 5m
  refused 'these workers are not ready' page 'Lost the quorum' 1
  for name in "${lost[@]}"; do WORKER=$name page 'Lost a worker'; done
  page 'Lost the quorum' 1 2 3
  cairn append order-2 --type OrderPlaced --timeout 1m
  for name in "${lost[@]}"; do "$worker" start "${name#worker-}"; done
  resume
  volumes=$(volume_of cairn-0; volume_of cairn-1)
  survivor=cairn-2 page 'Lost the quorum' 3
  healthy 3
  expect "volumes after repeating the last step" "$(volume_of cairn-0; volume_of cairn-1)" "$volumes"
}

# Everything but the bucket and the saved files is lost. Clients keep their token and CA.
stage_restore() {
  local size
  size=$(kubectl get pvc data-cairn-0 -o 'jsonpath={.spec.resources.requests.storage}')
  await_archive
  page 'Back up' 1
  kubectl delete namespace production
  kubectl create namespace production
  page Restore 1
  await "the empty nodes wait for a restore" quietly waits_for_restore
  page Restore 2 3
  expect "size of a new volume" "$(kubectl get pvc data-cairn-0 -o 'jsonpath={.spec.resources.requests.storage}')" "$size"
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
  page Restore 2 4
  resume
}

# A pod's restart kills a command that has unpacked a backup, and the node deletes those files.
kill_restore() {
  local volume
  volume=/lab/volumes/$(volume_of cairn-0)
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
    manifest | previous | gitops | single | repair | install) "stage_$1" ;;
    *)
      [ -s /lab/home/production/ledger ] || fail "run the stage install first"
      use_namespace production
      write_events
      "stage_$1"
      healthy 3
      check_events
      check_claims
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
