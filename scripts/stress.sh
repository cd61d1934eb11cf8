#!/usr/bin/env bash
# Runs the Go tests that a branch has added, repeatedly and on a busy machine, so that a flaky test fails before it is merged.
# Usage: scripts/stress.sh BASE COUNT MINUTES; `make stress` supplies the defaults.
#
# A test is added if its package had no test of that name when the branch left BASE. Uncommitted files count. Run N is a new
# process with TEST_SEED=N. The script fails if the runs do not end within MINUTES, which excludes the compilation.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

fail() {
  echo "stress: $1" >&2
  exit "${2:-1}"
}

[ $# = 3 ] || fail "usage: scripts/stress.sh BASE COUNT MINUTES" 2
count=$2
minutes=$3
[[ $count =~ ^[1-9][0-9]*$ && $minutes =~ ^[1-9][0-9]*$ ]] || fail "COUNT and MINUTES must be positive integers" 2
base=$(git merge-base "$1" HEAD) || fail "this branch shares no commit with '$1': set BASE to the commit from which it started" 2

# tests ARGUMENT prints the directory and the name of each test that `git grep` finds with this argument.
tests() {
  git grep --no-color --no-line-number --no-column -oE -e '^func (Test|Fuzz)[A-Za-z0-9_]*\(' "$1" -- '*_test.go' ':!*/testdata/*' |
    sed -E "s|^($base:)?|./|; s|/[^/]*:func | |; s|\($||" | sort -u
}
before=$(tests "$base")
now=$(tests --untracked)
added=$(comm -13 <(echo "$before") <(echo "$now"))

folder=$(mktemp -d)
load=()
trap '[ ${#load[@]} = 0 ] || kill "${load[@]}" 2>/dev/null || true; rm -rf "$folder"' EXIT

packages=()
patterns=()
directories=$(cut -d ' ' -f 1 <<<"$added" | sort -u)
for package in $directories; do
  pattern="^($(awk -v package="$package" '$1 == package { print $2 }' <<<"$added" | paste -sd '|' -))\$"
  program=$folder/${#packages[@]}.test
  go test -C "$package" -vet=off -ldflags=-s -c -o "$program"
  # Build constraints can exclude a test from this system.
  names=
  [ ! -e "$program" ] || names=$(cd "$package" && "$program" -test.list "$pattern" | paste -sd ' ' -)
  echo "stress: $package: ${names:-no added test builds on this system}"
  [ -n "$names" ] || { rm -f "$program" && continue; }
  packages+=("$package")
  patterns+=("$pattern")
done
if [ ${#packages[@]} = 0 ]; then
  echo "stress: this branch adds no Go test to $1"
  exit 0
fi

# Two busy loops compete for each core. They also end by themselves, in case this script is killed.
end=$((SECONDS + 60 * minutes))
for _ in $(seq $((2 * $(getconf _NPROCESSORS_ONLN)))); do
  while [ "$SECONDS" -lt "$end" ] && kill -0 $$ 2>/dev/null; do :; done &
  load+=($!)
done

export TEST_PART=all
status=0
for i in "${!packages[@]}"; do
  for ((run = 1; run <= count; run++)); do
    left=$((end - SECONDS))
    [ "$left" -gt 0 ] || fail "$minutes minutes were not enough for ${packages[i]}: raise MINUTES, or lower COUNT"
    if ! (cd "${packages[i]}" && TEST_SEED=$run RAPID_SEED=$run "$folder/$i.test" -test.v -test.run "${patterns[i]}" -test.timeout "${left}s") \
      >"$folder/output" 2>&1; then
      cat "$folder/output"
      echo "stress: ${packages[i]} FAILED in run $run of $count, with TEST_SEED=$run RAPID_SEED=$run TEST_PART=all" >&2
      status=1
      continue 2
    fi
  done
  sed -n 's/^ *--- SKIP: /stress: SKIPPED: /p' "$folder/output"
  echo "stress: ${packages[i]} passed $count runs"
done
exit "$status"
