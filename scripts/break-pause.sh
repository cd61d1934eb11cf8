#!/usr/bin/env bash
# Lets the leader of the local cluster stand still (SIGSTOP), while a drill checks
# what clients see. Usage: break-pause.sh [SECONDS]
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/break.bash"
under_drill "$@"
i=$(leader) || fail "the cluster has no leader"
trap '"$cluster" resume "$i" >/dev/null' EXIT
say "pausing the leader, node $i, for ${1:-5} s; its connections stay open"
"$cluster" pause "$i" >/dev/null
sleep "${1:-5}"
say "resuming node $i, which will discover the new leader"
