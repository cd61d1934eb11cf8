#!/usr/bin/env bash
# Restarts the nodes of the local cluster one after the other, as for an upgrade,
# while a drill checks what clients see. A node that stops hands leadership over first.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/break.bash"
under_drill "$@"
stopped=
trap '[ -z "$stopped" ] || "$cluster" start "$stopped"' EXIT
for stopped in $(running); do
  say "restarting node $stopped"
  "$cluster" stop "$stopped" >/dev/null
  "$cluster" start "$stopped" >/dev/null
done
stopped=
