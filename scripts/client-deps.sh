#!/usr/bin/env bash
# Checks that applications that import the Go client do not inherit the server's dependencies.
#
# `go mod tidy` resolves the tests of every package that an application imports, directly or indirectly, so those tests
# count as well. Client tests that need a server or a database belong in client/internal/e2e, which nothing imports.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

public=(./client ./client/cairntest ./client/process ./event)
allowed=(
  github.com/google/uuid
  golang.org/x/sync
  golang.org/x/sys   # tests only
  pgregory.net/rapid # tests only
)

# forbidden ARGUMENT...: prints the modules outside the allowlist that `go list -deps ARGUMENT...` reaches.
forbidden() {
  go list -deps -f '{{with .Module}}{{if not .Main}}{{.Path}}{{end}}{{end}}' "$@" | sort -u |
    awk -v allowed=" ${allowed[*]} " '!index(allowed, " " $0 " ")'
}

closure=$(go list -deps -f '{{with .Module}}{{if .Main}}{{$.ImportPath}}{{end}}{{end}}' "${public[@]}")
bad=0
for package in $closure; do
  modules=$(forbidden -test "$package")
  [ -n "$modules" ] || continue
  bad=1
  imports=$(go list -f '{{range .Imports}}{{println .}}{{end}}{{range .TestImports}}{{println .}}{{end}}{{join .XTestImports "\n"}}' "$package" | sort -u)
  for import in $imports; do
    modules=$(forbidden "$import")
    [ -n "$modules" ] || continue
    echo "client-deps: $package or its tests import $import, which needs modules outside the allowlist:" >&2
    echo "  ${modules//$'\n'/ }" >&2
  done
done
exit $bad
