#!/usr/bin/env bash
# Goes through the README's first screen as a user would: `make run`, the three
# printed curl lines, Ctrl-C, and `make run` again on the same data. Then every
# command of cluster.sh.
# Needs curl. Uses the ports of the nodes 1 to 3.
set -euo pipefail
repo=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd -P)
export CAIRN_DATA=$repo/.cairn-smoke
unset CAIRN_BIN
export CAIRN_NODE=127.0.0.1:7010,127.0.0.1:7020,127.0.0.1:7030 # whatever context is in use
out=$CAIRN_DATA.out
slow=$CAIRN_DATA.slow # has a go command that never finishes in time
runner=

say() { printf 'smoke: %s\n' "$*"; }
fail() {
  say "FAILED: $*" >&2
  echo "--- make run said:" >&2
  cat "$out" >&2 2>/dev/null || true
  for log in "$CAIRN_DATA"/node-*.log; do
    echo "--- the end of $log:" >&2
    tail -n 20 "$log" >&2 2>/dev/null || true
  done
  exit 1
}

finish() {
  set +e
  "$repo/scripts/cluster.sh" down >/dev/null 2>&1
  [ -z "$runner" ] || wait "$runner" 2>/dev/null
  "$repo/scripts/cluster.sh" wipe >/dev/null 2>&1
  rm -rf "$out" "$slow"
}
trap finish EXIT

# run COMMAND… starts what runs the cluster as a job with a process group of its own, so that
# it can be given Ctrl-C like a terminal does, and waits for its first screen.
# A job in the background of a shell without job control ignores SIGINT, and one under nohup
# ignores SIGHUP. So would everything it starts, so env restores both, as in a terminal.
run() {
  local end=$((SECONDS + 240)) # it may have to build
  : >"$out" # it has the last run
  set -m
  env --default-signal=INT,HUP "$@" >"$out" 2>&1 </dev/null &
  runner=$!
  set +m
  until grep -q 'Ctrl-C stops the cluster' "$out"; do
    kill -0 "$runner" 2>/dev/null || fail "$1 has ended"
    [ $SECONDS -lt $end ] || fail "$1 is not ready"
    sleep 0.2
  done
}

# ctrl_c sends SIGINT to everything that a terminal would send it to. make
# itself then ends with status 130, whatever the script below it does.
ctrl_c() {
  local status=0
  kill -INT -- "-$runner"
  wait "$runner" || status=$?
  runner=
  [ $status = 0 ] || [ $status = 130 ] || fail "make run ended with status $status after Ctrl-C"
  grep -q '^stopped' "$out" || fail "it does not say that it has stopped"
  for port in 7010 7020 7030; do
    ! (exec 3<>"/dev/tcp/127.0.0.1/$port") 2>/dev/null || fail "something still answers on port $port"
  done
}

# all_ended: no node runs. The brackets keep grep from finding its own command line.
all_ended() { ! grep -qs -- "$CAIRN_DATA[/]node" /proc/[0-9]*/cmdline; }

# printed N: the N-th curl line of the first screen.
printed() { sed -n 's/^ *\(curl .*\)/\1/p' "$out" | sed -n "$1p"; }

# expect TEXT in the output of a printed line, which is run as it stands.
expect() {
  local line=$1 want=$2 got
  [ -n "$line" ] || fail "make run prints too few curl lines"
  say "\$ $line"
  got=$(timeout 5 bash -c "$line" 2>/dev/null) || [ $? -eq 124 ] || fail "that line fails: $got"
  printf '%s\n' "$got" | cut -c 1-300
  case $got in *"$want"*) ;; *) fail "no $want in that" ;; esac
}

# state I WANTED: what `cluster.sh status` says of node I.
state() {
  "$repo/scripts/cluster.sh" status >"$out"
  grep -q "^$1 .* $2 " "$out" || fail "node $1 is not $2"
}

# drive COMMAND…: a command of cluster.sh that must succeed.
drive() {
  say "\$ cluster.sh $*"
  "$repo/scripts/cluster.sh" "$@" >"$out" 2>&1 || fail "cluster.sh $* ended with status $?"
}

command -v curl >/dev/null || fail "curl is not installed"
rm -f "$out"
"$repo/scripts/cluster.sh" wipe >/dev/null

say "make run"
run make -C "$repo" --no-print-directory run
cat "$out"
expect "$(printed 1)" '"version":1'
expect "$(printed 2)" '"FundsDeposited"'
expect "$(printed 3)" '"account-42"'
say "Ctrl-C"
ctrl_c

say "make run, again"
run make -C "$repo" --no-print-directory run
expect "$(printed 2)" '"FundsDeposited"'
expect "$(printed 1)" '"version":2'
expect "$(printed 2)" '"version":2'
say "Ctrl-C"
ctrl_c

say "a terminal that closes while the CLI is being built"
rm -rf "$slow"
mkdir "$slow"
printf '#!/bin/sh\n: >"$0.started"\nexec sleep 60\n' >"$slow/go"
chmod +x "$slow/go"
touch -c -t 200001010000 "$repo/bin/cairn"
run script --quiet --flush --command "PATH='$slow':\$PATH exec '$repo/scripts/cluster.sh' run" /dev/null
tries=0
until [ -e "$slow/go.started" ]; do
  [ $((++tries)) -le 300 ] || fail "the build of the CLI does not start"
  sleep 0.2
done
kill -KILL "$runner"
wait "$runner" 2>/dev/null || runner=
# Do not check again after a success: cluster.sh is still stopping, and its own greps also name the data directory.
tries=0
until all_ended; do
  [ $((++tries)) -le 100 ] || fail "the nodes run on"
  sleep 0.2
done

cd / # it runs from any folder
drive up
drive up
grep -q '^already up' "$out" || fail "a second up does not say so"
say "\$ break-leader.sh 1"
(cd "$CAIRN_DATA" && "$repo/scripts/break-leader.sh" 1) >"$out" 2>&1 || fail "break-leader.sh fails"
grep -q '^All guarantees held' "$out" || fail "break-leader.sh ends without a verdict"
rm "$CAIRN_DATA"/cairn-drill-*.html
state 1 ready
drive kill 1
state 1 stopped
drive start 1
state 1 ready
drive pause 2
state 2 paused
drive resume 2
drive stop 3
state 3 stopped
drive start 3
drive start 4
state 4 ready
say "all nodes lose power, and come back one by one"
for i in 1 2 3 4; do drive kill $i; done
drive start 1
grep -q 'waiting for a quorum' "$out" || fail "start 1 does not say what it waits for"
state 1 'not ready'
for i in 2 3 4; do drive start $i; done
for i in 1 2 3 4; do state $i ready; done
drive logs 4
grep -q 'node is up' "$out" || fail "logs 4 does not show its log"
say "a node is removed, and the others start without it"
"$repo/bin/cairn" cluster remove node-4 >"$out" 2>&1 || fail "remove fails"
drive down
drive up
grep -q 'node 4 was removed .* cluster.sh wipe 4' "$out" || fail "up does not say what became of node 4"
state 1 ready
state 4 stopped
say "the majority is lost, and one node recovered"
for i in 1 2 3; do drive kill $i; done
"$repo/bin/cairn" recover --data "$CAIRN_DATA/node-1" --yes >"$out" 2>&1 || fail "recover fails"
log=$(sed -n 's/.*"log":"\([^"]*\)".*/\1/p' "$out")
drive start 1
drive status
grep -q "^log $log," "$out" || fail "status does not name the new log, $log"
drive down
all_ended || fail "down left a process behind"
drive wipe
[ ! -e "$CAIRN_DATA" ] || fail "wipe left $CAIRN_DATA behind"
say "ok"
