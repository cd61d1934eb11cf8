#!/usr/bin/env bash
# Two minutes of faults on five nodes, then one partial fault: `make jepsen`. Where namespaces or FUSE
# are not allowed it is skipped, loudly; as root with CI=true that is a failure.
# Arguments go to jepsen-lite and win over those here.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
mkdir -p bin
export GOFLAGS="-ldflags=-s ${GOFLAGS:-}" # also for the node; stack traces need no debug symbols, which are slow to link
go build -o bin/jepsen-lite ./jepsen-lite
# At the default rate, five nodes saturate two cores. The time that a node needs to recover then depends on the machine, not on Cairn.
cores=$(getconf _NPROCESSORS_ONLN)
rate=$((cores < 4 ? 50 * cores : 200))
status=0
bin/jepsen-lite -nodes 5 -rate "$rate" -nemesis kill,pause,partition,power,membership,install,late-raft,archive,corrupt -time 2m -partial leader-mtu-4000 "$@" || status=$?
if [ "$status" = 3 ]; then
  if [ "$(id -u)" = 0 ] && [ "${CI:-}" = true ]; then
    echo "jepsen.sh: FAILED: refused, as root with CI=true" >&2
    exit 1
  fi
  echo "jepsen.sh: SKIPPED: the failure tests did not run; see above for what this machine refuses" >&2
  exit 0
fi
exit "$status"
