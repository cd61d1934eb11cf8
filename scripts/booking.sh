#!/usr/bin/env bash
# Checks examples/booking and its tutorial, docs/web-app.md: style, types and tests, and that no booking is lost or doubled
# when the leader of three nodes is killed. It also checks the style of the TypeScript starter.
# CAIRN_BIN may name a folder with cairn-node and cairn.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
source scripts/tools.bash
source scripts/three-nodes.bash
CAIRN_BIN=$(cd "$CAIRN_BIN" && pwd)
PATH=$CAIRN_BIN:$PATH
start_nodes 74

cd examples/booking
rm -rf build
retry npm ci --prefer-offline --no-audit --no-fund
committed_types=$(<src/events.ts)
npm run types
diff -u - src/events.ts <<<"$committed_types" || {
  echo "src/events.ts did not match the schemas; commit the regenerated file" >&2
  exit 1
}
npm run lint
(cd ../starter && ../booking/node_modules/.bin/biome check --error-on-warnings) # internal/promises compiles and runs it
npm test
cairn projection test definitions

await_leader
export CAIRN_NODE=$nodes
cairn apply -f definitions --yes
node build/acceptance/tutorial.test.js

await_leader # the leader may have changed on a busy machine
disown "${pids[leader]}" # or bash would report its exit
CAIRN_NODE=$nodes LEADER_PID=${pids[leader]} node build/acceptance/failover.test.js
unset "pids[leader]"
