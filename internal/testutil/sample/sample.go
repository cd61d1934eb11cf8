// Package sample sizes exhaustive tests for the two test tiers. By default a test runs a seeded sample of its cases.
// With TEST_FULL=1, which `make soak` sets, it runs all of them. TEST_SEED selects the sample and defaults to 1.
//
// Only tests import this package.
package sample

import (
	"cmp"
	"flag"
	"math/rand/v2"
	"os"
	"strconv"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

// Full reports whether tests must run all their cases.
func Full() bool { return os.Getenv("TEST_FULL") == "1" }

// Size returns full in the exhaustive tier, and sampled otherwise.
func Size(sampled, full int) int {
	if Full() {
		return full
	}
	return sampled
}

// Seed returns the seed of this run, and logs it so that a failure can be reproduced.
func Seed(t testing.TB) uint64 {
	t.Helper()
	seed, err := strconv.ParseUint(cmp.Or(os.Getenv("TEST_SEED"), "1"), 10, 64)
	if err != nil {
		t.Fatalf("TEST_SEED must be an unsigned integer: %v", err)
	}
	t.Logf("TEST_SEED=%d", seed)
	return seed
}

// OneIn returns a function that reports whether to run the next case. It selects one random case from each n
// consecutive ones, so the sample has no long gaps and cannot fall into step with a pattern in the cases. In the
// exhaustive tier it selects every case. The function is not safe for concurrent use.
func OneIn(t testing.TB, n int) func() bool {
	t.Helper()
	n = Size(n, 1)
	random := rand.New(rand.NewPCG(Seed(t), uint64(n)))
	var next, chosen int
	return func() bool {
		if next == 0 {
			chosen = random.IntN(n)
		}
		selected := next == chosen
		next = (next + 1) % n
		return selected
	}
}

// chosenPart returns the part that `make test` has selected by setting TEST_PART to a number from 0 to 3. With any other
// value, or none, ok is false and all tests run.
func chosenPart() (part int, ok bool) {
	number, err := strconv.ParseUint(os.Getenv("TEST_PART"), 10, 2)
	return int(number), err == nil && !Full()
}

// InPart reports whether to run case i of a test whose cases all run in CI. `make test` runs every fourth case.
func InPart(i int) bool {
	part, ok := chosenPart()
	return !ok || i%4 == part
}

// Long skips a test that takes several CPU seconds, unless this run includes all parts, as CI does.
func Long(t testing.TB) {
	t.Helper()
	if _, ok := chosenPart(); ok {
		t.Skip("a long test, which runs with TEST_PART=all")
	}
}

// Checks limits each rapid.Check of this test to n cases, unless this is the exhaustive tier or the user has changed
// rapid's default. The limit is global, so Checks panics in a parallel test.
func Checks(t *testing.T, n int) {
	t.Helper()
	checks := flag.Lookup("rapid.checks")
	if Full() || os.Getenv("RAPID_CHECKS") != "" || checks.Value.String() != checks.DefValue {
		return
	}
	setRapidFlag(t, "checks", strconv.Itoa(n))
}

// CheckUntil runs rapid.Check until covered reports that the cases have reached every situation that the test is about.
// Each round uses another seed, because a fixed RAPID_SEED would repeat the same cases. CheckUntil gives up after 500
// rounds, so the caller must still assert its coverage. It panics in a parallel test.
func CheckUntil(t *testing.T, property func(*rapid.T), covered func() bool) {
	t.Helper()
	random := rand.New(rand.NewPCG(Seed(t), 0))
	for range 500 {
		rapid.Check(t, property)
		if t.Failed() || covered() {
			return
		}
		setRapidFlag(t, "seed", strconv.FormatUint(random.Uint64(), 10))
	}
}

// setRapidFlag changes one of rapid's global settings until the test ends.
func setRapidFlag(t *testing.T, name, value string) {
	t.Helper()
	t.Setenv("RAPID_"+strings.ToUpper(name), value) // panics in a parallel test, which would race on the flag
	setting := flag.Lookup("rapid." + name).Value
	set := func(value string) {
		if err := setting.Set(value); err != nil {
			t.Fatal(err)
		}
	}
	previous := setting.String()
	set(value)
	t.Cleanup(func() { set(previous) })
}
