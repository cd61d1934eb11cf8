#!/usr/bin/env bash
# Runs the conformance cases of an earlier release across releases: its clients against the node of HEAD, and the clients
# of HEAD against its node. The runners are always those of the earlier release, so they also act as unchanged applications.
#
# Usage: clients/cases/compat.sh COMMIT
set -euo pipefail
release=${1:?name the commit of the earlier release}
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
export CGO_ENABLED=0 GOFLAGS=${GOFLAGS:--trimpath -gcflags=all=-dwarf=false}
modules=$PWD/clients/typescript/node_modules
[ -d "$modules" ] || (cd clients/typescript && npm ci --no-audit --no-fund)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# extract COMMIT DIRECTORY [PATH...] copies files of a commit, and replaces the paths if they exist.
extract() {
  local commit=$1 directory=$2 path
  shift 2
  mkdir -p "$directory"
  for path; do rm -rf "${directory:?}/$path"; done
  git archive "$commit" "$@" | tar -x -C "$directory"
}

failed=0

# check NAME CLIENTS NODE runs the clients of one commit against the node of another.
check() {
  local tree=$work/$1 scripted=$work/$1-scripted clients=$2 node=$3
  echo "== clients of $clients, node of $node"
  extract "$node" "$tree"
  extract "$release" "$tree" clients/cases
  # Up to release 0.10, the clients and runners import this module, which an application of that time requires itself.
  go -C "$tree" get github.com/go-json-experiment/json@v1.27.2
  if ! grep -q '/v1/timers/-' "$tree/httpapi/timers/timer.go"; then
    # Later clients need a second request to read a timer from a 0.7 node. One case counts requests to place its fault.
    perl -pi -e 's/"skip": 1(?=.*already-settled)/"skip": 2/' "$tree/clients/cases/timer.json"
  fi
  # From release 0.9, nodes retry a mismatched replay for an hour before they park it. One case awaits the parking.
  perl -0pi -e 's/removes a reminder.*?"type": "Collected".*?\n\K/{"do": {"advance": "1h"}},\n/s' "$tree/clients/cases/process.json"
  if [ -e "$tree/clients/cases/proxy/writetable.go" ]; then
    # Only the clients of 0.8 reject a redelivery whose event was deleted. All of them reject another event with its ID.
    perl -pi -e 's/deciding\(ofHold, \Kopened(?=, nil\)\.fails\("id-reused"\))/paid.with(object{"id": "own"})/' "$tree/clients/cases/proxy/writetable.go"
  fi

  # The Go runner links the node, so the client and its dependencies get other import paths.
  extract "$clients" "$tree/other" client event feature/process internal
  find "$tree/other" "$tree"/clients/cases/proxy/*_test.go -name '*.go' \
    -exec perl -pi -e 's{"cairn/(client|event|feature/process|internal(?!/testutil))\b}{"cairn/other/$1}' {} +
  go -C "$tree" test -vet=off -count=1 ./clients/cases/proxy || failed=1

  export CASES_PROXY=$tree/cases-proxy CAIRN_BIN=$tree/cairn
  go -C "$tree" build -o "$CASES_PROXY" ./clients/cases/proxy
  go -C "$tree" build -o "$CAIRN_BIN" ./cmd/cairn
  extract "$clients" "$scripted" clients
  extract "$release" "$scripted" clients/cases clients/python/tests clients/typescript/test
  cp "$tree"/clients/cases/{timer,process}.json "$scripted/clients/cases"
  (cd "$scripted/clients/python" && python3 -m unittest tests.test_cases) || failed=1
  ln -s "$modules" "$scripted/clients/typescript/node_modules"
  echo '{"extends": "./tsconfig.json", "include": ["cases.test.ts"]}' > "$scripted/clients/typescript/test/cases.json"
  (cd "$scripted/clients/typescript" && npx tsc -p test/cases.json && node --test --test-reporter=spec .test/cases.test.js) || failed=1
}

check old-clients "$release" HEAD
check new-clients HEAD "$release"
exit "$failed"
