#!/usr/bin/env bash
# Builds the mistakes of jepsen-lite/mistakes into the nodes, one after the other, and
# checks that the run is called invalid. Most mistakes take under a minute, and a few take several.
# Arguments: names of mistakes, to try only these. With -test, it tries only those that a model or a directed test must find,
# which takes a minute.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
export CGO_ENABLED=0 GOFLAGS='-trimpath -gcflags=all=-dwarf=false' # as in the Makefile, so that nothing is compiled twice
out=$(mktemp -d)
export JEPSEN_LITE_BINARY=$out/cairn-node # one program has all mistakes
overlay=$(go run ./jepsen-lite/mistakes/overlay "$out/mistakes")
if [ "$*" != -test ]; then
  mkdir -p bin
  go build -o bin/jepsen-lite ./jepsen-lite
  go build -overlay "$overlay" -o "$JEPSEN_LITE_BINARY" ./cmd/node
fi
failed=0

# real NAME FLAGS…: runs real nodes, and prints the checkers that found the mistake.
real() {
  local status=0
  bin/jepsen-lite -bug "$1" -seed 1 -out "$out/$1" "${@:2}" >"$out/$1.txt" 2>&1 || status=$?
  [ "$status" != 1 ] || sed -n 's/^INVALID  \(.*[^ ]\)  *[0-9,]* problem.*/\1/p' "$out/$1.txt"
}

# simulated NAME -seeds N FLAGS…: the same in the simulation, for a mistake that real nodes hardly ever show. It stops when a
# checker has found it. A seed may also fail only because a node refuses to start.
simulated() {
  local seed
  go test -vet=off -overlay "$overlay" -c -o "$out/sim.test" ./jepsen-lite/sim
  for ((seed = 1; seed <= $3; seed += 4)); do
    CAIRN_FAULT_BUG=$1 GOGC=400 "$out/sim.test" -test.run '^TestSim$' -seed "$seed" -seeds 4 "${@:4}" >"$out/$1.txt" 2>&1 && continue
    if sed -n 's/^ *sim_test.go:[0-9]*: \([a-z -]*\): [0-9,]* problem.*/\1/p; s/^ *erasure_test.go:.*/erasure/p
      s/^ *sim_test.go:.*\(deletes the committed entry\|not on the disks of a quorum\).*/durability/p' "$out/$1.txt" | sort -u | grep .; then return; fi
  done
}

# drilled NAME -drill FLAGS…: the same for 'cairn cluster drill', on the ports of scripts/cluster.sh.
drilled() {
  export CAIRN_BIN=$out CAIRN_DATA=$out/drilled-$1
  [ -x "$out/cairn" ] || go build -o "$out/cairn" ./cmd/cairn
  CAIRN_FAULT_BUG=$1 scripts/cluster.sh up 3 >"$out/$1.txt" 2>&1
  "$out/cairn" cluster drill --node 127.0.0.1:7010 --output text --report "$out/$1.html" "${@:3}" >>"$out/$1.txt" 2>&1 || true
  scripts/cluster.sh down >/dev/null
  sed -n 's/^BROKEN  *//p' "$out/$1.txt"
}

# imported NAME -import: the same for the test that imports history beside live traffic.
imported() {
  TEST_NODE=$JEPSEN_LITE_BINARY CAIRN_FAULT_BUG=$1 go test -vet=off -ldflags=-s -count=1 -run '^TestHistory_BesideLiveTraffic$' ./cmd/cairn >"$out/$1.txt" 2>&1 || true
  sed -n 's|^ *--- FAIL: TestHistory_BesideLiveTraffic/\([a-z]*\) .*|\1|p' "$out/$1.txt" | sort
}

# delayed NAME -calls: the same for the test that delivers administrative calls late.
delayed() {
  TEST_NODE=$JEPSEN_LITE_BINARY CAIRN_FAULT_BUG=$1 go test -vet=off -ldflags=-s -count=1 ./jepsen-lite/latecalls >"$out/$1.txt" 2>&1 || true
  sed -n 's|^ *--- FAIL: TestLateCalls/\([a-z]*\) .*|\1|p' "$out/$1.txt" | sort
}

# tested NAME -test PACKAGE TEST FLAGS…: the same for a model or a directed test, which must fail for a reason of its own.
tested() {
  local program=$out/${3//\//-}.test
  [ -x "$program" ] || go test -vet=off -ldflags=-s -overlay "$overlay" -c -o "$program" "./$3"
  (cd "$3" && CAIRN_FAULT_BUG=$1 TEST_PART=all GOGC=400 "$program" -test.run "^$4\$" "${@:5}") >"$out/$1.txt" 2>&1 && return
  if [[ $4 == *Model ]]; then
    sed -n 's/^ *violation in //p' "$out/$1.txt"
  else
    sed -n 's/^--- FAIL: \([^ ]*\).*/\1/p' "$out/$1.txt"
  fi
}

# try NAME FLAGS…: a run that must be invalid.
try() {
  local run=real begun=$SECONDS found
  [ "$2" != -seeds ] || run=simulated
  [ "$2" != -drill ] || run=drilled
  [ "$2" != -import ] || run=imported
  [ "$2" != -calls ] || run=delayed
  [ "$2" != -test ] || run=tested
  # What found it, but for "meaning": so short a run may not mean much.
  found=$($run "$@" | sed /meaning/d | paste -sd, -)
  printf '%-16s %-42s %3d s  %s\n' "$1" "${*:2}" $((SECONDS - begun)) "${found:-NOT FOUND, see $out/$1.txt}"
  if [ -n "$found" ]; then rm -rf "${out:?}/$1" "$out/drilled-$1"; else failed=1; fi # all runs together would leave 20 GB
}

wanted() { [ $# = 1 ] || [[ " ${*:2} " == *" $1 "* ]]; }

while read -r name flags; do
  # shellcheck disable=SC2086 # several flags
  if wanted "$name" "$@" || [[ $* == -test && $flags == -test* ]]; then try "$name" $flags </dev/null; fi
done <<'TRIES'
early-ack -nodes 5 -workload append,retry,streams -nemesis partition -time 45s
skip-fsync -nodes 3 -nemesis power -time 30s
stale-reads -nodes 3 -workload append -nemesis slow -time 15s
stale-cache -nodes 3 -workload append -nemesis none -time 10s
erased-cache -nodes 3 -workload erasure -nemesis none -time 15s
no-conditions -nodes 3 -nemesis none -time 10s
double-retry -nodes 3 -nemesis none -time 10s
skip-at-segment -nodes 3 -workload append,streams,follow -nemesis none -time 15s
skip-at-live -nodes 3 -workload append,follow -nemesis none -time 10s
apply-clock -nodes 3 -workload append -nemesis none -time 10s
lost-tail -nodes 3 -nemesis kill -time 30s
no-watermark -seeds 8 -fault amnesia
no-read-round -seeds 8 -fault overstay
early-reads -nodes 3 -workload append -nemesis pause -time 120s
stale-refusals -seeds 8 -fault overstay
early-commit -seeds 8 -fault bare-majority
late-snapshot -seeds 96 -fault late
skip-guards -nodes 3 -workload bank-guarded,projection,schema-change-under-load -nemesis none -time 10s
lost-rows -nodes 3 -workload bank-guarded,projection,schema-change-under-load -nemesis none -time 10s
stale-rows -nodes 3 -workload bank-guarded,projection,schema-change-under-load -nemesis none -time 10s
past-rows -nodes 3 -workload bank-guarded,projection,schema-change-under-load -nemesis none -time 10s
late-rows -nodes 3 -workload bank-guarded,projection,schema-change-under-load -nemesis none -time 10s
old-forms -nodes 3 -workload bank-guarded,projection,schema-change-under-load -nemesis none -time 10s
short-times -nodes 3 -workload bank-guarded,projection,schema-change-under-load -nemesis none -time 10s
old-names -nodes 3 -workload bank-guarded,projection,schema-change-under-load -nemesis none -time 10s
late-erasure -nodes 3 -workload erasure -nemesis none -time 15s
half-wiped -nodes 3 -workload erasure -nemesis none -time 15s
kept-rows -nodes 3 -workload erasure -nemesis none -time 15s
stored-retry -seeds 4 -test.run TestErasure
ignored-aside -seeds 24 -test.run TestErasure
unsynced-removal -seeds 8 -test.run TestErasure
hasty-compaction -seeds 24 -test.run TestErasure
late-workers -nodes 3 -workload work -nemesis none -time 15s
forgotten-work -nodes 3 -workload work -nemesis none -time 30s -rate 12
early-timers -nodes 3 -workload work -nemesis none -time 10s
early-timers -nodes 3 -workload process -nemesis none -time 10s
first-type -nodes 3 -workload process -nemesis none -time 10s
chance-keys -nodes 3 -workload process,streams,follow -nemesis archive -time 10s
kept-streams -nodes 3 -workload deletion -nemesis none -time 10s
old-streams -nodes 3 -workload deletion -nemesis none -time 10s
kept-bytes -nodes 3 -workload deletion -nemesis none -time 10s
revived-basis -nodes 3 -workload decisions -nemesis none -time 15s
upcast-basis -nodes 3 -workload decisions -nemesis none -time 15s
naive-timeouts -nodes 3 -workload decisions -nemesis none -time 15s -bug= -naive-timeouts
torn-reads -nodes 3 -workload decisions -nemesis none -time 15s
repeated-calls -calls
unrecorded-calls -calls
late-removals -calls
history-as-news -import
history-answers -import
double-retry -import
no-conditions -drill --time 10s
double-retry -drill --time 10s
stale-reads -drill --time 20s --rate 500
skip-at-live -drill --time 20s --rate 200
late-snapshot -test cluster TestFollowerModel
refused-snapshot -test cluster TestFollowerModel
refused-entries -test cluster TestFollowerModel
deleted-servers -test cluster TestFollowerModel
repeated-exit -test cluster TestFollowerModel
kept-conflicts -test cluster TestFollowerModel
failed-install -test cluster TestFollowerModel
covered-entries -test cluster TestFollowerModel
early-commit -test cluster TestClusterModel
skip-fsync -test cluster TestClusterModel
stale-reads -test cluster TestClusterModel
no-read-round -test cluster TestClusterModel -model.seeds 2000
hasty-stepdown -test cluster/storage TestLeaderWrites_Asynchronous
uncapped-commit -test cluster/wire TestLeaderTransport_Limits
TRIES
exit $failed
