#!/usr/bin/env bash
# Runs `go test` with the given arguments in the current directory. With LIST_SKIPS=1, which needs Python, it also prints a
# line for each skipped test, with the reason.
set -euo pipefail

[ "${LIST_SKIPS:-}" = 1 ] || exec go test "$@"
go test -json "$@" | python3 "$(dirname "${BASH_SOURCE[0]}")/go-test-report.py"
