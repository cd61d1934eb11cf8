#!/usr/bin/env bash
# Runs the fault tests with fresh seeds: `make torture`. Usage: scripts/torture.sh MINUTES RELEASE [ROUND…]
# RELEASE is the commit, or the cairn-node binary, to upgrade from. Every round runs at least once. They repeat until
# the time is up, and the last one finishes. A round with too little activity for a verdict gets two more attempts with other seeds.
# Exit status: 0 = valid, 1 = a round failed, 2 = bad arguments, 4 = a round reached no verdict, or none finished.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

oldest=3bebbd0a # release 0.6, from which the round skip-releases upgrades; CHANGELOG.md names it
known=(damage models sim upgrade skip-releases recover amnesia all zones late-raft late-calls decisions releases releases-upgrade salvage erasure overstay late partial slow bug)
rounds=("${@:3}")
[ ${#rounds[@]} != 0 ] || rounds=("${known[@]}")
for round in "${rounds[@]}"; do
  if [[ ! ${1:-} =~ ^[1-9][0-9]*$ || -z ${2:-} || " ${known[*]} " != *" $round "* ]]; then
    echo "usage: make torture [MINUTES=60] [RELEASE=COMMIT] [ROUNDS='${known[*]}']" >&2
    exit 2
  fi
done
minutes=$1 release=$2

# plan ROUND SEED REPORT sets command.
plan() {
  local nodes=$(($2 % 3 ? 3 : 5))
  local real=(go run ./jepsen-lite -seed "$2" -out "$3" -nodes "$nodes") sim=(make sim "SEED=$2") bugs
  real+=(-round-trip "$(($2 % 2 * 10))ms")
  local slow=(leader-{stalled-apply,slow-apply,loss-10,loss-30,flapping,throttled} follower-loss-20 all-disks-slow)
  case $1 in
    damage) command=("${real[@]}" -nemesis damage -time 2m) ;;
    upgrade) command=("${real[@]}" -nemesis 'upgrade,kill,partition' -upgrade-from "$release" -time 1m) ;;
    skip-releases) command=("${real[@]}" -nemesis 'upgrade,kill,partition' -upgrade-from "$oldest" -time 1m) ;;
    recover) command=("${real[@]}" -nemesis 'recover,power,partition' -standby -time 45s) ;;
    all) command=("${real[@]}" -nemesis all -time 3m -rate $((600 / nodes))) ;; # on two cores, five nodes barely catch up at the default rate
    zones) command=("${real[@]}" -nodes 3 -round-trip 40ms -workload 'append,retry,readback,erasure,session' -nemesis 'full,partition,pause' -time 75s) ;;
    late-raft) command=("${real[@]}" -nemesis 'late-raft,kill,membership' -time 90s) ;;
    late-calls) command=(env "TEST_SEED=$2" TEST_FULL=1 go test -vet=off -ldflags=-s -count=1 ./jepsen-lite/latecalls) ;;
    decisions) command=("${real[@]}" -workload 'decisions,reuse,append' -nemesis 'kill,pause,partition,usurp' -time 45s) ;;
    releases) command=(go run ./jepsen-lite/releases -seed "$2" -out "$3" -seeds 60 -releases 6) ;;
    releases-upgrade) command=(go run ./jepsen-lite/releases -seed "$2" -out "$3" -seeds 18 -upgrade-from "$release") ;;
    salvage) command=(go run ./jepsen-lite/salvage -seed "$2" -seeds 40) ;;
    partial) command=("${real[@]}" -workload 'append,erasure' -nemesis none -time 20s -partial 'random-partial,random-partial') ;;
    slow) command=("${real[@]}" -workload 'append,erasure' -nemesis none -time 20s -partial "${slow[$2 % ${#slow[@]}]}") ;;
    erasure) command=("${sim[@]}" SEEDS=12 SIMFLAGS=-test.run=TestErasure) ;;
    sim) command=("${sim[@]}" SEEDS=16) ;;
    models) command=(make models "SEED=$2" "SEEDS=$((nodes == 3 ? 1500 : 500))" "VOTERS=$nodes") ;; # five voters are slower
    amnesia | overstay | late) command=("${sim[@]}" SEEDS=4 "SIMFLAGS=-fault=$1") ;;
    bug)
      mapfile -t bugs < <(bin/jepsen-lite -bug list | cut -d ' ' -f 1)
      command=(scripts/jepsen-bugs.sh "${bugs[$2 % ${#bugs[@]}]}")
      ;;
  esac
}

go build -o bin/ ./jepsen-lite ./jepsen-lite/releases ./jepsen-lite/salvage
out=torture-report/$(date +%F-%H%M%S)
mkdir -p "$out"
valid=0 unclear=0 attempts=0 failures=() undecided=() SECONDS=0
trap 'minutes=0' INT
for ((i = 0; minutes > 0 && (attempts > 0 || i < ${#rounds[@]} || SECONDS < 60 * minutes); )); do
  round=${rounds[i % ${#rounds[@]}]} seed=$((RANDOM * 32768 + RANDOM + 1)) begun=$SECONDS status=0
  report=$out/$round-$seed
  plan "$round" "$seed" "$report"
  run=("${command[@]}")
  [ "${run[0]}" != go ] || run=("bin/${run[2]##*/}" "${run[@]:3}") # go run would hide the exit status
  printf '%-16s seed %-11s' "$round" "$seed"
  "${run[@]}" >"$report.txt" 2>&1 </dev/null || status=$?
  if [ "$minutes" = 0 ]; then
    verdict=interrupted
  elif [ "$status" = 0 ]; then
    verdict=valid valid=$((valid + 1))
    rm -rf "$report"
  elif [ "$status" = 4 ]; then
    verdict="unclear: see $report.txt" unclear=$((unclear + 1))
    rm -rf "$report"
  else
    verdict="FAILED: see $report.txt"
    plan "$round" "$seed" jepsen-report # a repetition must not replace the evidence
    failures+=("${command[*]}")
  fi
  printf '%4d s  %s\n' $((SECONDS - begun)) "$verdict"
  if [[ $verdict == unclear* ]]; then
    ((++attempts == 3)) || continue
    undecided+=("$round")
  fi
  attempts=0 i=$((i + 1))
done

[ "$i" -ge ${#rounds[@]} ] || echo "not run: ROUNDS='${rounds[*]:i}'"
echo "$valid valid, $unclear unclear, ${#failures[@]} failed"
[ ${#undecided[@]} = 0 ] || echo "no verdict in three attempts: ROUNDS='${undecided[*]}'"
if [ ${#failures[@]} != 0 ]; then
  printf 'repeat with: %s\n' "${failures[@]}"
  exit 1
fi
[[ $valid != 0 && ${#undecided[@]} == 0 ]] || exit 4
