# What the scripts break-*.sh share; they source it. They work on the cluster of
# scripts/cluster.sh and start one of three nodes if none runs. Each runs twice:
# first it starts a drill, and the drill runs it again to break things.
repo=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd -P)
cluster=$repo/scripts/cluster.sh
[ ! -f "${CAIRN_BIN:-}" ] || CAIRN_BIN=$(dirname "$CAIRN_BIN") # it may name the binary or its directory
cairn=${CAIRN_BIN:-$repo/bin}/cairn
[ -x "$cairn" ] || [ -n "${CAIRN_BIN:-}" ] || "$repo/scripts/build.sh" cairn # make run may not have built it yet
started=

say() { printf '\n== %s\n' "$*"; }
fail() {
  printf '%s: %s\n' "$(basename "$0")" "$*" >&2
  exit 1
}

# begin starts a cluster unless one runs.
begin() {
  case ${CAIRN_NODE:-} in
    '' | *127.0.0.1:70[1-9]0* | *localhost:70[1-9]0*) ;;
    *) fail "CAIRN_NODE points to another cluster, but this script only injects faults into the nodes of scripts/cluster.sh. To test your own cluster, see docs/verification.md#fault-injection" ;;
  esac
  if [[ $("$cluster" status 2>/dev/null) != *leader* ]]; then
    say "no cluster is running: starting three nodes"
    "$cluster" up 3
    started=1
  fi
}

# finish stops what begin started.
finish() { [ -z "$started" ] || "$cluster" down >/dev/null; }

# running prints the numbers of the nodes that take connections.
running() {
  local i
  for i in 1 2 3 4 5 6 7 8 9; do
    if (exec 3<>"/dev/tcp/127.0.0.1/70${i}0") 2>/dev/null; then echo "$i"; fi
  done
}

# leader prints the number of the node that leads.
leader() {
  local i found
  for i in $(running); do
    found=$("$cairn" cluster status --node "127.0.0.1:70${i}0" --output json 2>/dev/null |
      sed -n 's/.*"leader":"node-\([1-9]\)[^"]*".*/\1/p')
    if [ -n "$found" ]; then
      echo "$found"
      return 0
    fi
  done
  return 1
}

# in_drill says whether this is the second run.
in_drill() { [ -n "${CAIRN_BREAK_DRILL:-}" ]; }

# drill ARGUMENT… runs the script again beside 'cairn cluster drill', and returns the drill's exit status.
drill() {
  local i nodes=()
  for i in $(running); do nodes+=(--node "127.0.0.1:70${i}0"); done
  CAIRN_BREAK_DRILL=1 "$cairn" cluster drill --output text "${nodes[@]}" -- "$0" "$@"
}

# under_drill ARGUMENT… returns only in the second run. The first one ends with the drill's verdict.
under_drill() {
  in_drill && return
  trap finish EXIT
  begin
  drill "$@"
  exit
}
