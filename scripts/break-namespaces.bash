# shellcheck shell=bash
# Sourced by the break-*.sh scripts that need a new cluster with a network namespace for each node.
# It starts that cluster and a drill, which runs the script again. Only in that run does it return,
# with the number of the leader in $leader.
if [ -z "${CAIRN_BREAK_NAMESPACES:-}" ]; then
  [ -n "${CAIRN_BIN:-}" ] || make --no-print-directory -C "$(dirname "${BASH_SOURCE[0]}")/.." build
  exec env CAIRN_BREAK_NAMESPACES=1 no_proxy='*' unshare -Urnm --propagation private "$0" "$@"
fi
# shellcheck source=scripts/break.bash
. "$(dirname "${BASH_SOURCE[0]}")/break.bash"
address() { echo "10.77.0.$1"; }

# status NODE prints the cluster status at a node, whether or not the cluster is healthy.
status() {
  say "the status at node $1"
  "$cairn" cluster status --node "$(address "$1"):7070" --pin --output text || true
}

if ! in_drill; then
  data=$(mktemp -d)
  nodes=()
  trap 'kill "${nodes[@]}" 2>/dev/null || true; wait; rm -rf "$data"' EXIT
  mount -t tmpfs tmpfs /run # for the names of the namespaces and the nodes' process IDs
  ip link set lo up
  ip link add switch up type bridge
  ip address add "$(address 100)/24" dev switch
  head -c 32 /dev/urandom | base64 >"$data/secret"
  say "starting three nodes, each in a network namespace"
  for i in 1 2 3; do
    ip netns add "node-$i"
    ip link add "node-$i" up master switch type veth peer name eth0 netns "node-$i"
    ip -netns "node-$i" address add "$(address "$i")/24" dev eth0
    ip -netns "node-$i" link set eth0 up
    ip -netns "node-$i" link set lo up
    # In a session of its own the node outlasts Ctrl-C, so that the drill can read its events back.
    CAIRN_DRAIN=0 setsid ip netns exec "node-$i" "$cairn-node" -id "node-$i" -data "$data/node-$i" -secret-file "$data/secret" -expect 3 \
      -http "$(address "$i"):7070" -raft "$(address "$i"):7071" -gossip "$(address "$i"):7072" \
      -join "$(address 1):7072,$(address 2):7072,$(address 3):7072" 2>"$data/node-$i.log" &
    nodes+=($!)
    echo $! >"/run/node-$i.pid"
  done
  for _ in $(seq 150); do
    [[ $("$cairn" cluster status --node "$(address 1):7070" --output text 2>/dev/null) != *"3 of 3 voters"* ]] || break
    sleep 0.2
  done
  CAIRN_BREAK_DRILL=1 "$cairn" cluster drill --output text --node "$(address 1):7070" -- "$0" "$@"
  exit
fi

leader=$("$cairn" cluster status --node "$(address 1):7070" --output json | sed -n 's/.*"leader":"node-\([1-9]\)".*/\1/p')
[ -n "$leader" ] || fail "the cluster has no leader"
