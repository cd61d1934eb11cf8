#!/usr/bin/env bash
# Checks how the code reads and hangs together. Usage: scripts/lint.sh source | tools STATICCHECK | analysis STATICCHECK
# The source checks take seconds, and the analysis minutes. STATICCHECK is package@version; `make lint` gives it.
# All checks run; the exit status says whether one of them complained.
set -u
cd "$(dirname "${BASH_SOURCE[0]}")/.." || exit 1
source scripts/tools.bash
staticcheck=$PWD/bin/staticcheck/bin/staticcheck
failed=0

step() { # NAME COMMAND…
  local name=$1
  shift
  if "$@"; then
    printf 'lint: %-12s ok\n' "$name"
  else
    printf 'lint: %-12s FAILED\n' "$name" >&2
    failed=1
  fi
}

formatted() {
  local files
  files=$(find . -name .git -prune -o -name '*.go' -print0 | xargs -0 gofmt -l)
  [ -z "$files" ] || {
    printf 'not in the form of gofmt -w:\n%s\n' "$files" >&2
    return 1
  }
}

scripts_parse() {
  local script bad=0
  for script in scripts/*.sh scripts/*.bash .ci/run; do
    bash -n "$script" || bad=1
    [ -x "$script" ] || [[ $script == *.bash ]] || {
      echo "$script is not executable" >&2
      bad=1
    }
  done
  return $bad
}

crashable() {
  if grep -rn --include='*.go' --exclude-dir=crashfs --exclude-dir=node_modules 'vfs\.NewCrashableMem' .; then
    echo "use crashfs.New, because Pebble's file system can deadlock when it is cloned" >&2
    return 1
  fi
}

modules() {
  local file bad=0
  for file in examples/*/go.mod internal/promises/go.mod feature/archive/*/go.mod bench/peers/go.mod deploy/go.mod deploy/*/go.mod; do
    (cd "$(dirname "$file")" && "$staticcheck" ./...) || bad=1
  done
  return $bad
}

case ${1:-} in
  source)
    step gofmt formatted
    step arrows scripts/arrows.sh
    step crashfs crashable
    step client-deps scripts/client-deps.sh
    step scripts scripts_parse
    ;;
  tools)
    step install go_install bin/staticcheck "$2"
    ;;
  analysis)
    step install go_install bin/staticcheck "$2"
    step vet go vet ./...
    step staticcheck "$staticcheck" ./...
    step modules modules
    ;;
  *)
    echo "usage: scripts/lint.sh source | tools STATICCHECK | analysis STATICCHECK" >&2
    exit 2
    ;;
esac
exit $failed
