package main

import (
	"fmt"
	"strings"
	"testing"
)

// guardedSum returns a projection that adds a term for each payment, and whose guard reads the sum.
func guardedSum(term string) string {
	return fmt.Sprintf(`{"name":"sums","match":{"category":"order"},"init":{"sum":0},"when":{"Paid":"{'sum': state.sum + %s}"},
		"guards":{"Paid":[{"rule":"state.sum < 9000"}]}}`, term)
}

// expectVerdict runs a dry run and then the real command. Both must fail with a text, or succeed if that is empty.
func (n *testNode) expectVerdict(t *testing.T, stdin, dryRun, realRun, want string) {
	t.Helper()
	for _, line := range []string{dryRun, realRun} {
		code, _, errs := n.run(t, stdin, strings.Fields(line+" -f -")...)
		if (code == 0) != (want == "") || !strings.Contains(errs, want) {
			t.Errorf("%s: got exit code %d and %q, want the refusal %q", line, code, errs, want)
		}
	}
}

func TestProjectionTry_PredictsMissingConsent(t *testing.T) {
	t.Parallel()
	n, dir := newTestNode(t), t.TempDir()
	putFiles(t, dir, "cairn.yaml", editionLine, "projections/sums.json", guardedSum("event.data.amount"))
	n.apply(t, dir, "--yes", 0)
	n.ok(t, "", "append", "order-1", "--type", "Paid", "--data", `{"amount":5}`)

	n.expectVerdict(t, guardedSum("event.data.amount + 0"), "projection try", "projection apply", "")
	n.expectVerdict(t, guardedSum("event.data.amount * 2"), "projection try", "projection apply", "--force")
	code, _, errs := n.run(t, guardedSum("1"), "projection", "try", "-f", "-", "--after", "1")
	if code != 0 || !strings.Contains(errs, "see --compare") {
		t.Errorf("a partial dry run: got exit code %d and %q, want 0 and a warning", code, errs)
	}
}

func TestSchemaCheck_PredictsMissingConsent(t *testing.T) {
	t.Parallel()
	const (
		faulty = `{"schema":{},"upcast":"data.with({'amount': data.amount * 10})","downcast":"data.with({'amount': data.amount / 10})",
			"examples":[{"old":{"amount":5},"new":{"amount":50}}]}`
		fixed = `{"schema":{},"upcast":"data","from":{"1":"data.with({'amount': data.amount * 100})"},
			"downcast":"data.with({'amount': data.amount / 100})",
			"examples":[{"old":{"amount":500},"new":{"amount":500}},{"schema":1,"old":{"amount":5},"new":{"amount":500}}]}`
	)
	n, dir := newTestNode(t), t.TempDir()
	putFiles(t, dir, "cairn.yaml", editionLine, "schemas/Paid/1.yaml", "schema: {}")
	n.apply(t, dir, "--yes", 0)
	n.ok(t, "", "append", "order-1", "--type", "Paid", "--data", `{"amount":5}`)
	putFiles(t, dir, "schemas/Paid/2.json", faulty, "projections/sums.json", `{"schemas":{"Paid":2},`+guardedSum("event.data.amount")[1:])
	n.apply(t, dir, "--yes", 0)

	n.expectVerdict(t, fixed, "schema check Paid", "schema put Paid 3", "--stop-rows")
}

func TestProjectionApply_FirstGuardsWithEdition(t *testing.T) {
	t.Parallel()
	n := newTestNode(t)
	n.ok(t, "", "append", "order-1", "--type", "Paid", "--data", `{"amount":5}`)
	n.ok(t, "", "append", "order-2", "--type", "Paid", "--data", `{}`)
	definition := guardedSum("event.data.amount")
	withEdition := `{"edition":2027,` + definition[1:]

	n.expectVerdict(t, withEdition, "projection try", "projection apply", `it stops rows, to which its guards would then refuse appends: row "order-2"`)
	n.expectVerdict(t, strings.Replace(definition, "sums", "other", 1), "projection try", "projection apply", "")
	if code, _, errs := n.run(t, withEdition, "projection", "apply", "-f", "-", "--force"); code != 0 {
		t.Errorf("with --force: got exit code %d and %q, want 0", code, errs)
	}
}

// A stored event changes its row even if a guard cannot be evaluated for it, so no row stops.
func TestProjectionApply_FirstGuardsThatFailForAStoredEvent(t *testing.T) {
	t.Parallel()
	n := newTestNode(t)
	n.ok(t, "", "append", "order-1", "--type", "Paid", "--data", `{"amount":5}`)
	n.ok(t, "", "append", "order-2", "--type", "Paid", "--data", `{}`)
	definition := `{"edition":2027,` + strings.Replace(guardedSum("1"), "state.sum < 9000", "event.data.amount > 0", 1)[1:]

	n.expectVerdict(t, definition, "projection try", "projection apply", "")
	n.ok(t, "", "append", "order-2", "--type", "Paid", "--data", `{"amount":5}`)
}

// An old instance may define the projection as it was before its guards were released.
func TestProjectionApply_WarnsOfRemovedGuards(t *testing.T) {
	t.Parallel()
	const (
		warning   = "removes the guards for Paid"
		unguarded = `{"name":"sums","match":{"category":"order"},"init":{"sum":0},"when":{"Paid":"{'sum': state.sum + 1}"}}`
	)
	n, dir := newTestNode(t), t.TempDir()
	putFiles(t, dir, "cairn.yaml", editionLine, "projections/sums.json", guardedSum("1"))
	n.apply(t, dir, "--yes", 0)

	if code, _, errs := n.run(t, guardedSum("1 + 0"), "projection", "apply", "-f", "-"); code != 0 || strings.Contains(errs, warning) {
		t.Errorf("a definition that keeps the guards: got exit code %d and %q, want 0 and no warning about them", code, errs)
	}
	for _, command := range []string{"try", "apply"} {
		if code, _, errs := n.run(t, unguarded, "projection", command, "-f", "-", "-o", "text"); code != 0 || !strings.Contains(errs, warning) {
			t.Errorf("projection %s: got exit code %d and %q, want 0 and the warning %q", command, code, errs, warning)
		}
	}
}

// An old instance may start after the release of a rule, but before the first event of its type, so that no row changes yet.
func TestProjectionApply_WarnsOfRemovedRules(t *testing.T) {
	t.Parallel()
	const warning = "removes the rules for Refunded"
	earlier := guardedSum("1")
	released := strings.Replace(earlier, `"when":{`, `"when":{"Refunded":"{'sum': state.sum - 1}",`, 1)
	n, dir := newTestNode(t), t.TempDir()
	putFiles(t, dir, "cairn.yaml", editionLine, "projections/sums.json", released)
	n.apply(t, dir, "--yes", 0)

	if code, _, errs := n.run(t, released, "projection", "apply", "-f", "-"); code != 0 || strings.Contains(errs, "removes the rules") {
		t.Errorf("a definition that keeps the rules: got exit code %d and %q, want 0 and no warning about them", code, errs)
	}
	for _, command := range []string{"try", "apply"} {
		if code, _, errs := n.run(t, earlier, "projection", command, "-f", "-", "-o", "text"); code != 0 || !strings.Contains(errs, warning) {
			t.Errorf("projection %s: got exit code %d and %q, want 0 and the warning %q", command, code, errs, warning)
		}
	}
}
