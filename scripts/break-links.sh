#!/usr/bin/env bash
# Cuts the leader off from the other nodes, while a drill checks what clients see.
# They still reach all nodes. The cluster is a new one, in a network of its own.
# Needs Linux, unshare and ip; not root. Usage: break-links.sh [SECONDS]
set -euo pipefail
# shellcheck source=scripts/break-namespaces.bash
. "$(dirname "${BASH_SOURCE[0]}")/break-namespaces.bash"
routes() { for j in 1 2 3; do [ "$j" = "$leader" ] || ip -netns "node-$leader" route "$1" blackhole "$(address "$j")"; done; }
say "partitioning the leader, node $leader, from the other nodes for ${1:-10} s"
trap 'routes delete' EXIT
routes add
sleep "${1:-10}"
say "healing the partition"
