#!/usr/bin/env bash
# Runs the recipe in docs/sql.md#query-large-logs-with-duckdb, and checks its results.
# DuckDB is taken from the PATH, or else installed into bin/ from conda-forge. CAIRN_BIN may name a folder with cairn-node and cairn.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
source scripts/tools.bash

PATH=$PATH:$PWD/bin/duckdb/bin
if ! command -v duckdb >/dev/null; then
  if ! command -v micromamba >/dev/null; then
    echo "SKIPPED: the DuckDB recipe, because duckdb is missing, and so is micromamba, which installs it"
    exit 0
  fi
  make_environment bin/duckdb duckdb-cli=1.5.1
fi

recipe=$(awk '/^## / { inSection = /with DuckDB$/ } /^```/ { inBlock = /sh$/; next } inSection && inBlock' docs/sql.md)
source scripts/three-nodes.bash
start_nodes 75
await_leader
PATH=$(cd "$CAIRN_BIN" && pwd):$PATH
export CAIRN_NODE=$nodes
cd "$folder"

# The recipe must work without the user's settings, and without downloading an extension.
duckdb() { command duckdb -init /dev/null -cmd 'set autoinstall_known_extensions = false' "$@"; }

# expect WHAT GOT WANT
expect() {
  [ "$2" != "$3" ] || return 0
  printf '%s: got\n%s\nwant\n%s\n' "$@" >&2
  exit 1
}

mkdir -p definitions/schemas/InvoiceSent
echo 'schema: {type: object}' >definitions/schemas/InvoiceSent/1.yaml
{
  cairn import <<'END'
{"stream":"invoice-1","type":"InvoiceSent","data":{"customer":"Ann","total":0.1},"tags":["urgent"],"meta":{"desk":7}}
{"stream":"invoice-1","type":"InvoicePaid"}
{"stream":"invoice-1","type":"InvoiceScanned","content_type":"image/png","data_base64":"AAEC"}
{"stream":"invoice-2","type":"InvoiceSent","data":{"customer":"Ben","total":80}}
{"stream":"invoice-3","type":"InvoiceSent","erased":true}
{"stream":"invoice-4","type":"InvoiceSent","data":{"customer":"Ben","total":1000}}
END
  cairn delete invoice-4 --yes
  cairn apply -f definitions --yes
  cairn append invoice-5 --type InvoiceSent --data $'{"customer":"Ann",\n"total":0.2}'
} >setup.log 2>&1

expect "the recipe" "$(eval "$recipe")" $'customer,total\nAnn,0.30\nBen,80.00'
expect "the number of values in each column" "$(duckdb -csv -c "select count(columns(*)) from 'events.parquet'")" \
  $'position,time,stream,version,type,id,schema,tags,data,meta,erased,history\n6,6,6,6,6,6,1,1,3,1,1,0'
expect "the recipe after a failed export" "$(eval "${recipe/cairn export --full/false}" || echo failed)" failed
expect "the events after a failed export" "$(duckdb -csv -noheader -c "select count(*) from 'events.parquet'")" 6
echo "the DuckDB recipe works"
