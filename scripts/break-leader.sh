#!/usr/bin/env bash
# Kills the leader of the local cluster (kill -9) again and again, while a drill
# checks what clients see. Usage: break-leader.sh [ROUNDS]
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/break.bash"
under_drill "$@"
killed=
trap '[ -z "$killed" ] || "$cluster" start "$killed"' EXIT
for round in $(seq "${1:-3}"); do
  killed=$(leader) || fail "the cluster has no leader"
  say "round $round: killing the leader, node $killed (kill -9)"
  "$cluster" kill "$killed" >/dev/null
  sleep 3
  "$cluster" start "$killed" >/dev/null
  killed=
done
