#!/usr/bin/env bash
# Delays every fsync of the leader by 1.5 s, while a drill checks what clients see. The cluster is a
# new one, in its own network. Needs Linux, unshare, ip and strace; not root.
# Usage: break-slow-disk.sh [SECONDS]
set -euo pipefail
command -v strace >/dev/null || { echo "$0: strace is not installed" >&2 && exit 1; }
# shellcheck source=scripts/break-namespaces.bash
. "$(dirname "${BASH_SOURCE[0]}")/break-namespaces.bash"
say "delaying each fsync of the leader, node $leader, by 1.5 s for ${1:-20} s"
strace -qq -f -o /dev/null -p "$(cat "/run/node-$leader.pid")" -e trace=fsync,fdatasync -e inject=fsync,fdatasync:delay_enter=1500000 &
tracer=$!
trap 'kill "$tracer" 2>/dev/null || true; wait' EXIT
sleep "${1:-20}"
kill -0 "$tracer" 2>/dev/null || fail "strace could not attach to the node, or the node has exited"
status $((leader % 3 + 1))
say "restoring the speed of the disk"
