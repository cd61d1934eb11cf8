package main

import (
	"strings"
	"testing"
)

const lockerWithTypos = `name: locker
match: {category: locker}
when: {ParcelDeposited: "{'parcel': event.data.?carier.orValue('')}"}
guards: {ParcelDeposited: [{rule: "!has(state.parcle)"}]}
`

func folderWithTypos(t *testing.T) string {
	dir := t.TempDir()
	putFiles(t, dir, "projections/locker.yaml", lockerWithTypos,
		"schemas/ParcelDeposited/1.yaml", "schema: {properties: {carrier: {}}}",
		"groups/mail.yaml", "name: mail\nmatch: {types: [ParcelDepositted]}",
		"processes/return.yaml", "name: return\nkey: parcel\nbegins: ParcelDepostied")
	return dir
}

var typoFindings = []string{"did you mean carrier?", "did you mean parcel?", "ParcelDepositted is spelled", "ParcelDepostied is spelled"}

// wantFindingsOnce runs a command that must print each finding once, and returns its standard error.
func (n *testNode) wantFindingsOnce(t *testing.T, wantCode int, findings []string, args ...string) string {
	t.Helper()
	code, _, errs := n.run(t, "", args...)
	for _, finding := range findings {
		if code != wantCode || strings.Count(errs, finding) != 1 {
			t.Fatalf("%s: got exit code %d and %s, want %d and %q once", args, code, errs, wantCode, finding)
		}
	}
	return errs
}

func TestNameCheck_Edition(t *testing.T) {
	t.Parallel()
	n, dir, tests := newTestNode(t), folderWithTypos(t), t.TempDir()
	putFiles(t, dir, "cairn.yaml", "edition: 2027")
	putFiles(t, tests, "a.test.yaml", "definitions: ["+dir+"/projections/locker.yaml]\ntests: [{when: [{stream: s, type: A}], then: {}}]")
	n.wantFindingsOnce(t, 1, typoFindings, "projection", "test", dir)
	n.wantFindingsOnce(t, 1, typoFindings, "projection", "test", tests)
	n.wantFindingsOnce(t, 1, typoFindings, "projection", "test", dir, tests)
	errs := n.wantFindingsOnce(t, 1, typoFindings, "apply", "-f", dir, "--yes")
	if got := n.Requests(""); len(got) > 0 {
		t.Errorf("got requests %q, want none", got)
	}

	_, printed, _ := strings.Cut(errs, "cairn.yaml:\n")
	printed, _, _ = strings.Cut(printed, "\ncairn:")
	putFiles(t, dir, "cairn.yaml", "edition: 2027\n"+printed+"- type Gone\n")
	n.ok(t, "", "schema", "editor", dir) // its files must not count as definitions
	stale := []string{`"type Gone" matches no finding`}
	n.wantFindingsOnce(t, 0, stale, "projection", "test", dir, tests)
	if errs := n.wantFindingsOnce(t, 0, stale, "apply", "-f", dir, "--yes"); strings.Contains(errs, "did you mean") {
		t.Errorf("got %s, want none of the intended findings", errs)
	}

	putFiles(t, dir, "projections/broken.yaml", "name: broken\nkey: event.id +")
	n.wantFindingsOnce(t, 1, []string{"the expression is incomplete"}, "projection", "test", dir)
}

// A folder cannot know the cluster's events and the schemas of other folders, so the plan warns about those.
func TestNameCheck_AgainstCluster(t *testing.T) {
	t.Parallel()
	n, dir := newTestNode(t), folderWithTypos(t)
	n.ok(t, "", "schema", "put", "ParcelDeposited", "1", "-f", dir+"/schemas/ParcelDeposited/1.yaml", "--yes")
	n.ok(t, "", "append", "shelf-1", "--type", "ParcelCollected")
	other := t.TempDir()
	locker := strings.Replace(lockerWithTypos, "parcle", "parcel", 1) + "ends: {ParcelColected: true}"
	putFiles(t, other, "cairn.yaml", "edition: 2027", "projections/locker.yaml", locker)
	n.wantFindingsOnce(t, 0, []string{"did you mean carrier?", "almost like ParcelCollected"}, "apply", "-f", other, "--yes")
}

func TestNameCheck_Warnings(t *testing.T) {
	t.Parallel()
	n, dir := newTestNode(t), folderWithTypos(t)
	n.wantFindingsOnce(t, 1, append([]string{"no *.test.yaml"}, typoFindings...), "projection", "test", dir)
	putFiles(t, dir, "a.test.yaml", "tests: [{when: [{stream: s, type: A}], then: {}}]")
	n.wantFindingsOnce(t, 0, typoFindings, "projection", "test", dir)
	n.wantFindingsOnce(t, 0, typoFindings, "apply", "-f", dir, "--dry-run")

	n.ok(t, "", "schema", "put", "ParcelDeposited", "1", "-f", dir+"/schemas/ParcelDeposited/1.yaml", "--yes")
	n.ok(t, "", "append", "locker-1", "--type", "ParcelCollected")
	putFiles(t, dir, "single.yaml", lockerWithTypos+"ends: {ParcelColected: true}")
	n.wantFindingsOnce(t, 0, append([]string{"almost like ParcelCollected"}, typoFindings[:2]...), "projection", "try", "-o", "text", "-f", dir+"/single.yaml")
	n.wantFindingsOnce(t, 0, typoFindings[:2], "projection", "apply", "-f", dir+"/single.yaml")
}

func TestNameCheck_RenameCycle(t *testing.T) {
	t.Parallel()
	const rename = "schema: {}\nupcast: data\nexamples: [{old: {}, new: {}}]\nrenamed: "
	dir := t.TempDir()
	putFiles(t, dir, "schemas/A/1.yaml", rename+"B", "schemas/B/1.yaml", rename+"A")
	newTestNode(t).wantFindingsOnce(t, 1, []string{"was itself renamed"}, "apply", "-f", dir, "--dry-run")
}

func TestProjectionTest_EditedFields(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	putFiles(t, dir, "cairn.yaml", "edition: 2027", "schemas/Sent/1.yaml", "schema: {properties: {kg: {}, due: {}}}",
		"schemas/Sent/2.yaml", `schema: {properties: {g: {}, due: {}}}
upcast: "data.with({'g': data.kg * 1000}).without('kg')"
downcast: "data.with({'kg': data.g / 1000}).without('g')"
examples: [{old: {kg: 1}, new: {g: 1000}}]`,
		"projections/both.yaml", "name: old\nschemas: {Sent: 1}\n---\nname: new\nschemas: {Sent: 2}",
		"a.test.yaml", `tests:
- {projection: new, when: [{stream: s, type: Sent, schema: 1, data: {kg: 2, due: x}}], then: {rows: {s: {g: 2000, due: x}}}}
- {projection: old, when: [{stream: s, type: Sent, schema: 2, data: {g: 500, due: x}}], then: {rows: {s: {kg: 0.5, due: x}}}}`)
	newTestNode(t).ok(t, "", "projection", "test", dir)
}
