# shellcheck shell=bash
# A temporary cluster for scripts that kill its leader. Source this file from the repository's root. On exit, it stops the
# nodes and removes $folder. CAIRN_BIN may name a folder with cairn-node and cairn; otherwise they are built.
[ ! -f "${CAIRN_BIN:-}" ] || CAIRN_BIN=$(dirname "$CAIRN_BIN") # it may name the binary or its directory
if [ -z "${CAIRN_BIN:-}" ]; then
  make --no-print-directory test-programs
  CAIRN_BIN=$PWD/bin/test
fi
folder=$(mktemp -d)
pids=()

finish() {
  local status=$?
  [ ${#pids[@]} = 0 ] || kill -KILL "${pids[@]}" 2>/dev/null || true
  wait 2>/dev/null
  [ $status = 0 ] || tail -n 15 "$folder"/*.log >&2 || true
  rm -rf "$folder"
}
trap finish EXIT

# start_nodes NN starts node I on the ports NNI0 to NNI2. Each script needs its own NN, because CI runs them concurrently.
start_nodes() {
  local i
  prefix=127.0.0.1:$1
  for i in 1 2 3; do
    "$CAIRN_BIN/cairn-node" -id "node-$i" -data "$folder/node-$i" -http "$prefix${i}0" -raft "$prefix${i}1" \
      -gossip "$prefix${i}2" -expect 3 -join "${prefix}12,${prefix}22,${prefix}32" >"$folder/node-$i.log" 2>&1 &
    pids[i]=$!
  done
}

# await_leader waits until all three nodes vote, because only then can the cluster lose one. It sets $leader to the
# leader's index in $pids, and $nodes to the comma-separated URLs of all nodes, starting with the leader.
await_leader() {
  local i table end=$((SECONDS + 120))
  leader=
  while [ -z "$leader" ]; do
    for i in 1 2 3; do
      kill -0 "${pids[i]}" 2>/dev/null || { echo "node $i has ended" >&2 && exit 1; }
    done
    [ $SECONDS -lt $end ] || { echo "the nodes form no cluster" >&2 && exit 1; }
    sleep 0.2
    table=$("$CAIRN_BIN/cairn" cluster status --node "${prefix}10" --timeout 2s --output text 2>/dev/null || true)
    if [ "$(grep -cE '^node-[123] +(leader|voter) +yes ' <<<"$table")" = 3 ]; then
      leader=$(sed -n 's/^node-\([123]\)  *leader .*/\1/p' <<<"$table")
    fi
  done

  nodes=http://$prefix${leader}0
  for i in 1 2 3; do
    [ "$i" = "$leader" ] || nodes=$nodes,http://$prefix${i}0
  done
}
