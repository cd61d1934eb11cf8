#!/usr/bin/env bash
# Runs `go test` with the given arguments for `make test` and `make race`, then lists the ten slowest packages.
# TEST_SEED selects the sample of exhaustive tests and the cases of property tests.
# It defaults to 1, or to a random number with TEST_FULL=1, which `make soak` sets.
# TEST_PART selects a quarter of the cases of sweeps (0 to 3), by default from the seed. With "all", the long tests run too.
# LIST_SKIPS=1 prints each skipped test with its reason.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

default_seed=1
if [ "${TEST_FULL:-}" = 1 ]; then
  default_seed=$((RANDOM * 32768 + RANDOM + 1))
fi
export TEST_SEED=${TEST_SEED:-$default_seed}
export RAPID_SEED=${RAPID_SEED:-$TEST_SEED}
export TEST_PART=${TEST_PART:-$((TEST_SEED & 3))}
output=$(mktemp)
trap 'rm -f "$output"' EXIT

echo "Testing with TEST_SEED=$TEST_SEED TEST_PART=$TEST_PART. The slowest package reports first, which can take a few minutes."
# Many tests mostly wait, so two packages share each core. `make lint` runs vet.
status=0
scripts/go-test.sh -vet=off -ldflags=-s -p $((2 * $(getconf _NPROCESSORS_ONLN))) -timeout 20m "$@" | tee "$output" || status=$?

printf '\nSlowest packages (%d s in total):\n' "$SECONDS"
LC_ALL=C awk '($1 == "ok" || $1 == "FAIL") && $3 ~ /^[0-9.]+s$/ { printf "%6.0f s  %s\n", $3, $2 }' "$output" | sort -rn | sed -n 1,10p
if [ "$TEST_PART" != all ] && [ "${TEST_FULL:-}" != 1 ]; then
  printf '\nLong tests were skipped. To include them, as CI does, run: TEST_PART=all make test\n'
fi
if [ "$status" != 0 ]; then
  printf '\nTests failed. To run the same cases again, set TEST_SEED=%s TEST_PART=%s.\n' "$TEST_SEED" "$TEST_PART" >&2
fi
exit "$status"
