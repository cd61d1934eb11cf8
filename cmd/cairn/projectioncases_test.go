package main

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"cairn/internal/testutil/sample"
)

func TestProjectionTest_Cases(t *testing.T) {
	t.Parallel()
	n, dir := newTestNode(t), shopFolder(t)
	putFiles(t, dir, "schemas/Paid/2.yaml", paidInCents, "projections/till.yaml", tillOfBoth,
		"projections/seen.yaml", `{"name":"seen","match":{"types":["Seen"]},"parts":{"Seen":"event.data.ids"},"key":"part","when":{"Seen":"{'at': event.time, 'n': event.data.n * 1.50}"}}`)
	expand := strings.NewReplacer("PAY", "stream: till-1, type: Paid", "SEE", "stream: s, type: Seen")
	for _, c := range []struct{ test, failure string }{
		{`given: [{PAY, schema: 1, data: {amount: 2}}], when: [{PAY, data: {cents: 5}}], then: {rows: {till-1: {sum: 205}}}`, ""},
		{`when: [{PAY, data: {cents: 5}}], then: {rows: {till-1: {sum: 6}}}`, `row "till-1" /sum: got 5, want 6`},
		{`when: [{PAY, data: {cents: 5}}], then: {rows: {till-1: {sum: "5"}}}`, `got 5, want "5"`},
		{`when: [{PAY, data: {cents: 5}}], then: {rows: {}}`, `got {"sum":5}, want nothing`},
		{`when: [{PAY, data: {cents: 5}}], then: {rows: {x: {}}}`, `row "x": got nothing`},
		{`when: [{PAY, data: {cents: 5000}}, {PAY, data: {cents: 1}}], then: {refused: is full, rows: {}}`, ""},
		{`when: [{PAY, data: {cents: 5}}], then: {refused: is full}`, "was accepted"},
		{`when: [{PAY, data: {}}], then: {refused: is full}`, "not valid under schema"},
		{`when: [{PAY, data: {}}], then: {}`, "the append was rejected"},
		{`given: [{PAY, data: {}}], then: {}`, "given[0] was rejected"},
		{`projection: seen, given: [{SEE, data: {ids: [a, b], n: 2}}, {SEE, time: 2027-03-04T05:06:07Z, data: {ids: [b], n: 1}}],
  then: {rows: {a: {at: 2026-01-01T00:00:00.000000000Z, n: 3}, b: {at: 2027-03-04T05:06:07.000000000Z, n: 1.5}}}`, ""},
		{`when: [{SEE, data: {ids: [a]}}], then: {}`, `row "a" of seen stopped`},
		{`when: [{SEE, data: {}}], then: {}`, `row "" of seen stopped`},
		{`projection: seen, when: [{SEE, data: {ids: [a]}}], then: {stopped: {a: when.Seen}, rows: {}}`, ""},
		{`when: [{SEE, data: {ids: [a]}}], then: {stopped: {a: overflow}}`, `want "overflow"`},
		{`when: [{SEE, data: {ids: []}}], then: {stopped: {a: x}}`, "did not stop"},
		{`when: [{SEE}], then: {row: {}}`, "/tests/0/then/row: unknown field"},
		{`when: [{SEE}], then: {rows: null}`, "write {} for no rows"},
		{`when: [{SEE}], then: {refused: true}`, "must be part of the reason"},
		{`when: [{SEE}]`, `"then" is missing`},
		{`when: [{SEE, dat: 1}], then: {}`, "when[0]: dat"},
		{`when: [{type: Seen}], then: {}`, "when[0]: stream"},
		{`given: [{SEE}, {SEE, time: 2020-01-01T00:00:00Z}], then: {}`, "must not be before"},
		{`projection: til, when: [{SEE}], then: {}`, "[seen, till]"},
	} {
		putFiles(t, dir, "projections/till.test.yaml", "tests:\n- {"+expand.Replace(c.test)+"}")
		code, out, errs := n.run(t, "", "projection", "test", dir, "-o", "text")
		if code != min(1, len(c.failure)) || !strings.Contains(out+errs, c.failure) {
			t.Errorf("%s: got exit code %d and %s%s, want %q", c.test, code, out, errs, c.failure)
		}
	}
	if code, _, errs := n.run(t, "", "projection", "test", t.TempDir()); code != 1 || !strings.Contains(errs, "no *.test.yaml") {
		t.Errorf("without tests: got exit code %d and %s", code, errs)
	}
	if got := n.Requests(""); len(got) > 0 {
		t.Errorf("the tests contacted a node: %q", got)
	}
}

// Random payments fill more than one page of rows, whose sums must match those that the test computes itself.
func TestProjectionTest_Model(t *testing.T) {
	t.Parallel()
	random, sums := rand.New(rand.NewPCG(sample.Seed(t), 0)), map[int]int{}
	text := "definitions: [projections/till.yaml, schemas/Paid/1.yml]\ntests:\n- given:\n"
	for range 300 {
		till, amount := random.IntN(200), random.IntN(4)
		sums[till] += amount
		text += fmt.Sprintf("  - {stream: till-%d, type: Paid, data: {amount: %d}}\n", till, amount)
	}
	text += "  then:\n    rows:\n"
	for till, sum := range sums {
		text += fmt.Sprintf("      till-%d: {sum: %d}\n", till, sum)
	}
	dir := shopFolder(t)
	putFiles(t, dir, "model.test.yml", text)
	newTestNode(t).ok(t, "", "projection", "test", dir+"/model.test.yml")
}
