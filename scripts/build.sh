#!/usr/bin/env bash
# Builds programs into bin/ and reports progress. Usage: scripts/build.sh [cairn-node] [cairn]
# GO_LDFLAGS replaces the linker flags. The script works with bash 3.2 and later.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

if ! command -v go >/dev/null; then
  echo "Building Cairn requires Go. Install it from https://go.dev/dl" >&2
  exit 1
fi
# These are the Makefile's settings, so builds and tests share Go's cache. GOGC applies to the compiler.
export CGO_ENABLED=0 GOFLAGS="-trimpath -gcflags=all=-dwarf=false ${GOFLAGS:-}" GOGC=400
GOTOOLCHAIN=$(scripts/toolchain.sh)
export GOTOOLCHAIN
ldflags=${GO_LDFLAGS:-"-s -X main.version=$(scripts/version.sh)"}

# progress PROGRAM PACKAGES filters the output of `go build -v`. It counts the lines that name one of the packages, and
# passes on all other lines, such as compiler errors.
progress() {
  local line started=0 reported=$SECONDS total
  total=$(($(wc -l <<<"$2")))
  while IFS= read -r line; do
    if [[ $'\n'$2$'\n' != *$'\n'"$line"$'\n'* ]]; then
      printf '%s\n' "$line" >&2
      continue
    fi
    started=$((started + 1))
    if [ $((SECONDS - reported)) -ge 5 ]; then
      reported=$SECONDS
      echo "  $1: compiling package $started of $total ($SECONDS s)"
    fi
  done
}

for program in "$@"; do
  SECONDS=0
  package=./cmd/${program#cairn-}
  echo "building bin/$program"
  stale=$(go list -deps -f '{{if .Stale}}{{.ImportPath}}{{end}}' "$package")
  go build -v -ldflags "$ldflags" -o "bin/$program" "$package" 2>&1 | progress "$program" "$stale"
  touch "bin/$program" # scripts/cluster.sh compares this time with that of the sources
  echo "bin/$program is ready ($SECONDS s)"
done
