#!/usr/bin/env bash
# Checks the client in examples/java: it compiles without a warning, and loses and doubles nothing when the leader of three
# nodes is killed. Needs a JDK, 17 or later. CAIRN_BIN may name a folder with cairn-node and cairn.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
source scripts/three-nodes.bash

javac --release 17 -Xlint:all -Werror -d "$folder/classes" examples/java/*.java

start_nodes 73
await_leader
victim=${pids[leader]}
disown "$victim" # or bash would report its end
java -cp "$folder/classes" Failover "$nodes" sh -c "kill -KILL $victim"
unset "pids[leader]"
java -cp "$folder/classes" Invoices "${nodes##*,}" | tail -n 3
