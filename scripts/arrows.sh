#!/usr/bin/env bash
# Checks that the dependency arrows between Cairn's packages point where they
# may, that no package has a name without meaning, and two rules of naming.
# Only what is built into the product counts: a test may stand anywhere.
set -eu
cd "$(dirname "${BASH_SOURCE[0]}")/.."
module=cairn

# The packages of ours that a package may import. A folder inside a package's
# folder has its rights and may be imported by it, but for those with a line of
# their own. Who is not listed here may import nothing of ours, so that a new
# package is a decision.
allowed() {
  local core='event internal client/api log snapshot fsm fsm/access fsm/index fsm/projection'
  case $1 in
    event) ;;
    internal | client/api | snapshot) echo event ;;
    snapshot/datadir) echo internal snapshot ;; # how files are replaced durably, and what a new log's folder holds
    log | fsm/access | fsm/index | fsm/projection) echo event internal ;;
    client) echo event client/api ;;
    proof) echo event log client/api ;; # client/api: the forms of what a node proves
    fsm) echo event internal log snapshot fsm/access fsm/index fsm/projection ;;
    cluster/clustertest | cluster/raftlogger) ;;
    cluster/wire) echo internal snapshot cluster/raftlogger ;;
    cluster/storage) echo internal cluster/raftlogger ;;
    cluster/raftdisk) echo snapshot cluster/storage ;; # Raft's stores for the models and the simulation
    cluster/health) echo internal cluster/wire ;;
    cluster/membership) echo event internal fsm/access cluster/wire cluster/health ;;
    cluster) echo event internal snapshot cluster/raftlogger cluster/wire cluster/storage cluster/membership cluster/health ;;

    feature/process) echo event internal client/api ;; # programs link it, to test their processes
    feature/agents) echo event internal client client/api fsm/access ;; # its tools are a client of the API
    feature/archive) echo event internal log snapshot ;; # it stores files of the log
    feature/signin | feature/usage) echo event internal client/api fsm/access ;;
    feature/task) echo "$core" cluster ;;
    feature/rows) echo "$core" cluster feature/task feature/process ;; # a comparison finds the rows that workflows wait for
    feature/work | feature/subscription) echo "$core" cluster feature/task ;;
    feature/removal) echo "$core" cluster feature/task feature/process feature/rows feature/work ;; # a plan says what becomes of each
    feature/process/nodelog | feature/process/waker) echo "$core" feature/{task,rows,work,removal,process,process/nodelog} ;;
    feature/decision) echo "$core" feature/rows ;;
    feature/attention) echo "$core" feature/process feature/removal feature/rows feature/work ;;
    feature/integrity) echo "$core" cluster feature/task proof client ;; # client: the files of other nodes
    feature/archive/archiver) echo "$core" cluster feature/task feature/archive snapshot/datadir ;;
    feature/offline) echo "$core" snapshot/datadir cluster ;; # cluster/storage: it checks the Raft log as startup does
    feature/backup) echo "$core" snapshot/datadir feature/archive cluster ;; # cluster/storage: a restore replaces no Raft log that has commands

    client/process) echo event client client/api feature/process ;; # its tests run the rules of the nodes
    httpapi/ui | httpapi/apischema | httpapi/apipage) echo event internal client/api ;;
    httpapi/openapi) echo event internal client/api httpapi/apischema httpapi/request ;;
    httpapi/memnode) echo "$core" proof cluster feature ;;
    httpapi/listener) echo httpapi/request ;; # it answers a request without TLS itself
    httpapi/memserver) echo httpapi httpapi/memnode feature/process/waker feature/task ;;
    httpapi/reads) echo "$core" cluster feature httpapi/request httpapi/apischema httpapi/listener ;;
    httpapi/request | httpapi/admin | httpapi/decisions | httpapi/removals | httpapi/groups | httpapi/projections | httpapi/proofs | httpapi/tokens) # one resource knows no other
      echo "$core" proof cluster feature httpapi/request httpapi/apischema ;;
    httpapi/timers) echo "$core" feature httpapi/request httpapi/apischema httpapi/groups ;; # timers are in force when groups are
    httpapi/appends) echo "$core" feature httpapi/request httpapi/apischema httpapi/groups httpapi/timers httpapi/proofs ;; # an append may settle events, wait, or ask for receipts
    httpapi/processes) echo "$core" feature httpapi/request httpapi/appends httpapi/groups httpapi/projections httpapi/timers ;; # a process is made of all these
    httpapi/releases) echo "$core" feature httpapi/request httpapi/groups httpapi/processes httpapi/projections ;; # it simulates their requests
    httpapi) echo "$core" clients proof cluster feature httpapi/request httpapi/apischema httpapi/ui httpapi/apipage httpapi/admin httpapi/listener \
      httpapi/appends httpapi/decisions httpapi/groups httpapi/projections httpapi/proofs httpapi/reads httpapi/processes httpapi/releases httpapi/removals httpapi/timers httpapi/tokens ;;
    server/node) echo "$core" snapshot/datadir cluster feature httpapi proof client ;;
    server) echo event internal log snapshot snapshot/datadir cluster server/node ;;
    cmd) echo "$core" bench jepsen-lite snapshot/datadir client client/process clients proof cluster feature server ;;
    jepsen-lite/sim) echo "$core" client cluster feature server/node jepsen-lite ;;
    jepsen-lite) echo event internal log client client/api client/process proof fsm/access fsm/projection cluster feature/archive feature/backup feature/offline ;; # the checkers fold the log themselves
    bench) echo client client/process event internal fsm/access ;; # how nodes are started, and how the first token is made
    clients) ;;
    clients/cases) echo event httpapi feature/process/waker feature/task ;; # it serves a node in memory
    examples) echo event client client/api client/process internal ;; # internal: addresses for the node that their tests start
  esac
}

# harness PACKAGE: whether only tests may import it. It may import anything.
harness() { [[ $1 == client/internal/clienttest || $1 == fsm/fsmtest || $1 == httpapi/apitest || $1 == server/node/nodetest ]]; }

# cli_allows FROM TO: the rules for the packages below cmd/cairn. Command packages share code through cli instead of
# importing each other, and the libraries beside them import neither.
cli_allows() {
  local commands='^cmd/cairn/(access|cluster|events|importer|node|projections|storage|ui|work)$'
  case "$1 $2" in
    'cmd/cairn/ui cmd/cairn/projections') ;; # the web UI runs SQL queries
    'cmd/cairn/events cmd/cairn/importer') ;; # append reads, and export writes, the formats of import
    cmd/cairn/*' cmd/cairn/cli') [[ $1 =~ $commands ]] ;;
    cmd/cairn/*) [[ ! $2 =~ $commands ]] ;;
  esac
}

# owner PACKAGE: the entry of the table above that it falls under.
owner() {
  case $1 in
    feature/archive/archiver | feature/process/nodelog | feature/process/waker) echo "$1" ;;
    client/api | client/process | snapshot/datadir | fsm/access | fsm/index* | fsm/projection* | server/node* | jepsen-lite/sim* | clients/cases* | \
      cluster/* | feature/* | httpapi/*) echo "$1" | cut -d / -f 1,2 ;;
    *) echo "${1%%/*}" ;;
  esac
}

imports=$(go list -e -f '{{$p := .ImportPath}}{{range .Imports}}{{$p}} {{.}}{{"\n"}}{{end}}' ./...)
bad=0
complain() {
  echo "arrows: $*" >&2
  bad=1
}

while read -r from to; do
  from=${from#"$module"/}
  case $to in
    log)
      # memberlist and go-fuse take no other logger.
      [ "$from" = cluster/raftlogger ] || [ "$from" = jepsen-lite/disk ] || complain "$from imports the standard log package; log/slog is used here"
      ;;
    "$module"/*)
      to=${to#"$module"/}
      harness "$from" && continue
      harness "$to" && complain "$from must not import $to, which is for tests"
      cli_allows "$from" "$to" || complain "$from must not import $to"
      [ "$(owner "$from")" = "$(owner "$to")" ] && continue
      # Who may use cluster or httpapi may use their rooms, which have rules among themselves.
      for house in cluster httpapi; do [[ $from != $house* && $to == $house/* ]] && to=$house; done
      case " $(allowed "$(owner "$from")" | tr '\n' ' ') " in
        *" $(owner "$to") "*) ;;
        *" feature "*) [[ $to == feature/* ]] || complain "$from must not import $to" ;; # all features
        *) complain "$from must not import $to" ;;
      esac
      ;;
  esac
done < <(printf '%s\n' "$imports" | sed '/^$/d')

# The layers in ARCHITECTURE.md: a package may import only from lower layers.
while read -r line; do
  complain "import from the same or a higher layer of ARCHITECTURE.md: $line"
done < <(printf '%s\n' "$imports" | awk '
  function place(path) {
    if (!sub(/^cairn\//, "", path)) return ""
    while (!(path in floor) && sub(/\/[^\/]*$/, "", path)) continue
    return path
  }
  FNR == NR {
    while (/^\| [0-9] \|/ && match($0, /`[a-z\/-]+\/`/)) {
      floor[substr($0, RSTART + 1, RLENGTH - 3)] = $2
      $0 = substr($0, 1, RSTART - 1) substr($0, RSTART + RLENGTH)
    }
    next
  }
  { from = place($1); to = place($2) }
  $1 !~ /\/(fsm|api|node)test$/ && from != to && from in floor && to in floor && floor[to] >= floor[from]' ARCHITECTURE.md -)

while read -r path name; do
  case $name in util | utils | common | types | helpers | misc) complain "$path: '$name' says nothing about what is in it" ;; esac
done < <(go list -e -f '{{.ImportPath}} {{.Name}}' ./...)

# Handlers translate. Only server.go, which wires them, and the test harnesses may name the state machine.
in_handlers() { grep -rnE --include='*.go' --exclude='*_test.go' --exclude-dir={apitest,memnode,memserver} "$1" httpapi || true; }
while read -r line; do
  complain "a handler must use fsm.Reader instead of the state machine: $line"
done < <(in_handlers 'fsm\.Machine\b|opts\.Machine\b' | grep -v '^httpapi/server.go:')

# server/node starts the background tasks. The API runs only three goroutines outside requests, and they only read.
while read -r line; do
  complain "the API must not start a background task: $line"
done < <(
  in_handlers '\.Start[A-Za-z]*\(|task\.(Loop|Runner|NewRunner)\b' | grep -vE 'subscription\.StartHub\(|(pprof|trace)\.Start'
  in_handlers '\.Go\(|^\s*go ' | grep -E '^[^:]*(service|server|node)\.go:' | grep -vE '\(n\.watch\)|leader\.Run\('
)

# log/ holds package eventlog; its import says so.
while read -r line; do
  complain "import it as eventlog: $line"
done < <(grep -rn --include='*.go' "\"$module/log\"" . | grep -v "eventlog \"$module/log\"" || true)

exit $bad
