#!/usr/bin/env bash
# Lets the leader of the local cluster stand still (SIGSTOP), while a drill checks
# what clients see. Usage: break-pause.sh [SECONDS]
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/break.bash"
under_drill "$@"
i=$(leader) || fail "nobody leads"
trap '"$cluster" resume "$i" >/dev/null' EXIT
say "node $i leads and stands still for ${1:-5} s; its connections stay open"
"$cluster" pause "$i" >/dev/null
sleep "${1:-5}"
say "it goes on, and learns that another node leads"
