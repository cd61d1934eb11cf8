#!/usr/bin/env bash
# Prints a value for GOTOOLCHAIN. The Dockerfile pins the patched Go with which releases are built.
#
#   toolchain.sh release   the pinned Go
#   toolchain.sh           the user's setting, so that any Go that satisfies go.mod builds offline. An older Go has to download
#                          a toolchain anyway, and gets the pinned one instead of the unpatched version that go.mod names.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
pinned=$(sed -n 's/^FROM golang:\([0-9]*\.[0-9]*\.[0-9]*\) .*/go\1/p' Dockerfile)
: "${pinned:?the Dockerfile must name a patch release of Go}"

if [ "${1-}" = release ]; then
  echo "$pinned"
  exit
fi
command -v go >/dev/null || exit 0
setting=$(cd / && go env GOTOOLCHAIN)
if [ "$setting" = auto ] && [[ $(GOTOOLCHAIN=local go list -m 2>&1) == *'requires go >='* ]]; then
  setting=$pinned+auto
fi
echo "$setting"
