#!/usr/bin/env bash
# Runs the commands of docs/kubernetes.md on a real Kubernetes cluster on this machine.
#
#   kubernetes.sh                  start Kubernetes, run all stages, and remove it
#   kubernetes.sh up               start Kubernetes and leave it running
#   kubernetes.sh stage NAME…      run stages of kubernetes/stages.sh in it; most need the stage "install" first
#   kubernetes.sh run COMMAND…     run a command in it, such as kubectl
#   kubernetes.sh down             remove it
#
#   PLATFORM      directory for 2 GB of packages, which are kept, and for the cluster and its logs (default bin/kubernetes)
#   CAIRN_BIN     directory with the programs to test (default bin)
#   RELEASE       commit of the previous release
#   RELEASE_BIN   directory with that release's programs (default: built from the commit)
#   MINUTES       time after which the cluster removes itself (default 90)
#
# It needs root, Debian 12 on amd64, cgroup v1, openssl and micromamba. The cluster has its own namespaces and no route out, and
# it cannot write the host's sysctls. Nothing is installed on the host.
set -euo pipefail
self=$(realpath "${BASH_SOURCE[0]}")
repo=${self%/scripts/*}
PLATFORM=$(realpath -m "${PLATFORM:-$repo/bin/kubernetes}")
export PLATFORM
state=$PLATFORM/cluster
# shellcheck source=scripts/kubernetes/common.bash
. "$repo/scripts/kubernetes/common.bash"

check_host() {
  local name
  [ "$(uname -sm) $(id -u)" = 'Linux x86_64 0' ] || fail "this needs root on Linux for amd64"
  for name in "${controllers[@]}"; do
    [ -e "/sys/fs/cgroup/$name/tasks" ] || fail "this needs cgroup v1: use a machine that was booted with systemd.unified_cgroup_hierarchy=0"
  done
  for name in micromamba apt-get openssl; do
    command -v "$name" >/dev/null || fail "$name is missing: install it"
  done
}

fetch_packages() (
  cd "$PLATFORM"
  conda() { micromamba create --quiet --yes --override-channels --channel conda-forge --prefix "$PLATFORM/$1" "${@:2}"; }
  [ -x conda/bin/kubelet ] || conda conda etcd coredns kubernetes-{server,node,client}=1.34
  [ -x tools/bin/prometheus ] || conda tools kubernetes-helm=4.2.0 seaweedfs=4.18 prometheus=2.34 jq
  [ ! -d root ] || exit 0
  say "installing Debian into $PLATFORM/root"
  rm -rf --one-file-system root.new debootstrap*
  apt-get download -qq debootstrap
  dpkg -x debootstrap_*.deb debootstrap
  # shellcheck disable=SC2016 # apt-get expands it
  mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Codename: bookworm' | sed -n 1p)
  DEBOOTSTRAP_DIR=$PWD/debootstrap/usr/share/debootstrap unshare --mount --pid --fork debootstrap/usr/sbin/debootstrap --variant=minbase \
    --include=procps,iproute2,iptables,conntrack,curl,busybox-static,containerd,runc,containernetworking-plugins \
    bookworm root.new "$mirror" >debootstrap.log
  mv root.new root
)

# copy_inputs gives the cluster both releases, and a certificate for its API server.
copy_inputs() {
  local release=${RELEASE:?set it to the commit of the previous release, or run make kubernetes}
  local old=${RELEASE_BIN:-$PLATFORM/release-$release/bin}
  if [ -z "${RELEASE_BIN-}" ] && [ ! -x "$old/cairn" ]; then
    mkdir -p "$old"
    git -C "$repo" archive "$release" | tar -x -C "$old/.."
    make -C "$old/.." build
  fi
  mkdir -p "$state"/lab/{new,old}
  cp "${CAIRN_BIN:-$repo/bin}"/cairn{,-node} "$state/lab/new"
  cp "$old"/cairn{,-node} "$state/lab/old"
  git -C "$repo" show "$release:deploy/kubernetes.yaml" >"$state/lab/old.yaml"
  git -C "$repo" archive --prefix old-chart/ "$release:deploy/chart" | tar -x -C "$state/lab"
  openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=kubernetes -addext "subjectAltName=IP:$control" \
    -keyout "$state/lab/api.key" -out "$state/lab/api.crt" 2>"$PLATFORM/logs/openssl.log"
}

# supervise owns the cluster, and holds the lock that it has inherited until it has removed everything. All processes of the
# cluster are in one PID namespace, so the kernel ends them when its first process exits.
supervise() {
  trap 'remove_cgroups "$state/cgroups"; rm -rf --one-file-system "$state"' EXIT
  create_cgroups "cairn-kubernetes-$$" >"$state/cgroups"
  (
    join_cgroups "$state/cgroups"
    echo "$BASHPID" >"$state/pid"
    exec unshare "${namespaces[@]}" "$repo/scripts/kubernetes/isolate.sh" "$repo" $((${MINUTES:-90} * 60))
  )
}

is_running() { [ -e "$PLATFORM/lock" ] && ! flock --nonblock "$PLATFORM/lock" true; }

up() {
  check_host
  mkdir -p "$PLATFORM"
  exec 9>"$PLATFORM/lock"
  flock --nonblock 9 || fail "Kubernetes is already running: stop it with '$0 down'"
  trap 'exec 9>&-; down' EXIT
  fetch_packages
  rm -rf --one-file-system "$state" "$PLATFORM/logs"
  mkdir -m 700 "$state" "$PLATFORM/logs"
  copy_inputs
  setsid --fork "$self" supervise </dev/null >"$PLATFORM/logs/supervisor.log" 2>&1
  exec 9>&-
  await "the namespaces exist" has_booted
  run /repo/scripts/kubernetes/cluster.sh
}

has_booted() {
  is_running || fail "the cluster did not start: $(cat "$PLATFORM/logs/supervisor.log")"
  [ -e "$state/lab/booted" ]
}

run() (
  is_running || fail "Kubernetes is not running: start it with '$0 up'"
  join_cgroups "$state/cgroups"
  exec nsenter --target "$(pgrep --parent "$(cat "$state/pid")")" --mount --net --pid --ipc --uts --cgroup --root --wd \
    setpriv --bounding-set -sys_module,-sys_time,-sys_boot,-sys_rawio,-syslog \
    env -i HOME=/root KUBECONFIG=/lab/kubeconfig AWS_EC2_METADATA_DISABLED=true PATH=/usr/sbin:/usr/bin:/opt/conda/bin:/opt/tools/bin:/lab/new "$@"
)

down() {
  is_running || return 0
  touch "$state/lab/stop"
  flock --timeout 300 "$PLATFORM/lock" true || fail "the cluster has not stopped: see $PLATFORM/logs/supervisor.log"
  say "removed the cluster; its logs and the drills' reports are in $PLATFORM/logs"
}

case ${1-all} in
  all)
    up
    run /repo/scripts/kubernetes/stages.sh
    ;;
  up)
    up
    trap - EXIT
    ;;
  stage) run /repo/scripts/kubernetes/stages.sh "${@:2}" ;;
  run | down | supervise) "$@" ;;
  *) fail "usage: $0 [up | stage NAME… | run COMMAND… | down]" ;;
esac
