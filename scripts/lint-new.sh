#!/usr/bin/env bash
# Runs ruff on the Python files, and shellcheck on the scripts, that are not in scripts/unlinted.txt. It also checks the
# failure messages of new Go tests.
# ruff is taken from the PATH, or else installed into bin/ from conda-forge.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
source scripts/tools.bash

# new PATTERN… prints the files to check, also those that are not committed yet.
new() {
  git ls-files --cached --others --exclude-standard -- "$@" | { grep -vxFf scripts/unlinted.txt || true; }
}

mapfile -t python < <(new '*.py')
mapfile -t shell < <(new '*.sh' '*.bash' '.ci/*')

PATH=$PATH:$PWD/bin/ruff/bin
if ! command -v ruff >/dev/null && command -v micromamba >/dev/null; then
  make_environment bin/ruff ruff=0.16.9
fi

failed=0
if ! command -v ruff >/dev/null; then
  echo "SKIPPED: ruff, because it is missing, and so is micromamba, which installs it"
elif [ ${#python[@]} != 0 ]; then
  ruff check --quiet --no-cache --config scripts/ruff.toml "${python[@]}" || failed=1
fi
shellcheck --external-sources "${shell[@]}" || failed=1
scripts/test-messages.sh || failed=1
exit $failed
