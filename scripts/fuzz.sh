#!/usr/bin/env bash
# Runs every fuzz target of the repository for a while. Usage: scripts/fuzz.sh TIME
# A failing input is kept under testdata/fuzz of its package: commit it.
# With FUZZ_GUIDED=0, the fuzzer mutates the seeds without coverage guidance. That needs no instrumented build, so it reuses
# the packages that `make test` has compiled.
set -eu
cd "$(dirname "${BASH_SOURCE[0]}")/.."
time=${1:-10s}

targets=$(grep -rEo --include='*_test.go' '^func Fuzz[A-Za-z0-9_]+' . | sed 's/:func /:/' | sort)
[ -n "$targets" ] || {
  echo "fuzz: there is no fuzz target" >&2
  exit 1
}
# Each package is built once for all of its targets. Cairn's own code has the counters that guide the fuzzer. With -fuzz all
# libraries would get them, too, and be compiled anew.
instrumentation=-gcflags=cairn/...=-d=libfuzzer
[ "${FUZZ_GUIDED:-1}" != 0 ] || instrumentation=
programs=$(mktemp -d)
trap 'rm -rf "$programs"' EXIT
built=""
while IFS=: read -r file target; do
  package=$(dirname "$file")
  if [ "$package" != "$built" ]; then
    go test -vet=off -ldflags=-s -c ${instrumentation:+"$instrumentation"} -o "$programs/fuzz" "$package"
    built=$package
  fi
  echo "fuzz: $target in $package for $time"
  (cd "$package" && "$programs/fuzz" -test.run '^$' -test.fuzz "^$target\$" -test.fuzztime "$time" \
    -test.fuzzminimizetime 1x -test.fuzzcachedir "$(go env GOCACHE)/fuzz/cairn/${package#./}/$target")
done <<<"$targets"
