#!/usr/bin/env bash
# worker.sh start N boots the machine worker-N in nested namespaces, and worker.sh kill N crashes it. Its disk survives.
set -euo pipefail
# shellcheck source=scripts/kubernetes/common.bash
. "$(dirname "${BASH_SOURCE[0]}")/common.bash"
require_isolation
number=$2
name=worker-$number
disk=/lab/$name

start() {
  mkdir -p "$disk"/var/{lib,log}
  ln -sfn /run "$disk/var/run"
  create_cgroups "$name" >"$disk/cgroups"
  (
    join_cgroups "$disk/cgroups"
    exec setsid unshare "${namespaces[@]}" "$0" boot "$number"
  ) </dev/null >>"/logs/$name.log" 2>&1 &
  await "$name has its namespaces" pgrep --parent $!
  pgrep --parent $! >"$disk/pid"
  ip link add "$name" up master switch type veth peer eth0 address "02:00:00:00:00:0$number" netns "$(cat "$disk/pid")"
  await "$name is ready" quietly kubectl wait --for condition=Ready "node/$name"
}

crash() {
  ip link delete "$name" # first, so that peers see silence instead of closed connections
  kill -KILL "$(cat "$disk/pid")"
  quietly remove_cgroups "$disk/cgroups"
}

mount_files() {
  local setting
  umount --lazy /sys
  mount_kernel ''
  mount --bind "$disk/var" /var
  mount -t tmpfs tmpfs /run
  # The kubelet insists on these kernel-wide settings, so it sees ordinary files in their place.
  for setting in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1 \
    kernel/keys/root_maxkeys=1000000 kernel/keys/root_maxbytes=25000000; do
    echo "${setting#*=}" >"/run/${setting##*/}"
    mount --bind "/run/${setting##*/}" "/proc/sys/${setting%=*}"
  done
  mount --make-rshared /
}

connect() {
  local peer
  await "$name has a link" quietly ip link set eth0 up
  ip link set lo up
  ip address add "10.77.0.$number/24" dev eth0
  for peer in {1..5}; do
    [ "$peer" = "$number" ] || ip route add "10.244.$peer.0/24" via "10.77.0.$peer"
  done
  sysctl -q net.ipv4.ip_forward=1
  mkdir /run/cni
  jq -n --arg subnet "10.244.$number.0/24" '{cniVersion: "0.4.0", name: "pods",
    plugins: [{type: "bridge", isDefaultGateway: true, hairpinMode: true, ipam: {type: "host-local", $subnet}}]}' >/run/cni/pods.conflist
}

boot() {
  local image
  hostname "$name"
  mount_files
  connect
  containerd --config /lab/containerd.toml &
  await "containerd runs" ctr version
  if [ ! -e /var/imported ]; then
    for image in /lab/images/*.tar; do ctr --namespace k8s.io images import "$image"; done
    touch /var/imported
  fi
  kubelet --config /lab/kubelet.yaml --kubeconfig /lab/kubeconfig --node-ip "10.77.0.$number" \
    --node-labels "topology.kubernetes.io/zone=zone-$(((number - 1) % 3 + 1))" &
  wait
}

case $1 in
  start | boot) "$1" ;;
  kill) crash ;;
  *) fail "usage: $0 start|kill N" ;;
esac
