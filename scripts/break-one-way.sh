#!/usr/bin/env bash
# Blocks calls from the other nodes to the leader, which can still call them, while a drill checks
# what clients see. The cluster is a new one, in its own network.
# Needs Linux, unshare, ip and nft; not root. Usage: break-one-way.sh [SECONDS]
set -euo pipefail
PATH=$PATH:/usr/sbin
command -v nft >/dev/null || { echo "$0: nft is not installed" >&2 && exit 1; }
# shellcheck source=scripts/break-namespaces.bash
. "$(dirname "${BASH_SOURCE[0]}")/break-namespaces.bash"
firewall() { ip netns exec "node-$leader" nft "$@"; }
say "blocking calls from the other nodes to the leader, node $leader, for ${1:-20} s"
firewall -f - <<RULES
add table ip fault
add chain ip fault input { type filter hook input priority 0; }
add rule ip fault input iifname eth0 tcp dport { 7071, 7072 } drop
RULES
trap 'firewall delete table ip fault' EXIT
sleep "${1:-20}"
status $((leader % 3 + 1))
say "removing the firewall rule"
