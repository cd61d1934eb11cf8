package main

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"cairn/client"
	"cairn/internal/testutil/eventually"
	"cairn/internal/testutil/sample"
)

// Random definitions and files are first tried and then applied. Both runs must reach the same verdicts, rows and warnings.
func TestDryRuns_AgreeWithRealRuns(t *testing.T) {
	t.Parallel()
	for i := range uint64(sample.Size(20, 400)) {
		seed := sample.Seed(t)*1000 + i
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			m := &dryRunModel{processNode: newProcessNode(t), random: rand.New(rand.NewPCG(seed, 0))}
			m.succeeds(t, m.lines(6), "import")
			for _, name := range []string{"a", "b", "c"} {
				m.compareDefinition(name, m.definition())
			}
			for range 2 {
				m.compareImport(m.lines(12))
			}
		})
	}
}

// Apply has one budget of expression steps for an append, however many projections share it.
func TestImport_DryRunSharesBudget(t *testing.T) {
	t.Parallel()
	m := &dryRunModel{processNode: newProcessNode(t)}
	guard := `{"rule":"event.data.seats.all(x, event.data.seats.all(y, x + y > -1))"}`
	for _, name := range []string{"a", "b", "c"} {
		m.defineLive(name, `{"when":{"Booked":"{}"},"guards":{"Booked":[`+strings.Repeat(guard+",", 5)+guard+`]}}`)
	}
	said := m.compareImport(`{"stream":"s-1","type":"Booked","id":"a","data":{"seats":[` + strings.Repeat("1,", 179) + "1]}}\n")
	m.expect(said, "line 1:", "too much work")
}

// A guard that predates a rename still sees the earlier name, which the definition alone does not show.
func TestImport_DryRunKeepsTypeName(t *testing.T) {
	t.Parallel()
	m := &dryRunModel{processNode: newProcessNode(t)}
	m.succeeds(t, `{"schema":{}}`, "schema", "put", "Paid", "1", "-f", "-")
	m.defineLive("closed", `{"when":{"Closed":"{}"},"guards":{"*":[{"rule":"!event.type.endsWith('aid')"}]}}`)
	m.succeeds(t, `{"schema":{},"renamed":"Settled","upcast":"data","examples":[{"old":{},"new":{}}]}`, "schema", "put", "Paid", "2", "-f", "-")
	said := m.compareImport(`{"stream":"s-1","type":"Settled","id":"a","data":{}}` + "\n")
	m.expect(said, "line 1:", "a guard rejects")
}

type dryRunModel struct {
	*processNode
	random *rand.Rand
	ids    int
}

func (m *dryRunModel) oneOf(choices ...string) string { return choices[m.random.IntN(len(choices))] }

// lines returns a file of events. Those of type Checked often lack the field from which definitions compute their key.
func (m *dryRunModel) lines(n int) string {
	var b strings.Builder
	for range n {
		m.ids++
		typ := m.oneOf("Added", "Added", "Taken", "Checked", "Closed")
		owner := m.oneOf(`"owner":"ann",`, `"owner":"bob",`)
		if m.random.IntN(20) == 0 || typ == "Checked" && m.random.IntN(2) == 0 {
			owner = ""
		}
		amount := m.oneOf("1", "2", "3", "4", "5", "6", "7", `"many"`)
		fmt.Fprintf(&b, `{"stream":%q,"type":%q,"id":"%d","history":%s,"data":{%s"amount":%s,"lines":[1,2]}}`+"\n",
			m.oneOf("s-1", "s-2", "s-3"), typ, m.ids, m.oneOf("true", "false"), owner, amount)
	}
	return b.String()
}

func (m *dryRunModel) definition() string {
	return `{"init":{"sum":0},` +
		m.oneOf(``, `"key":"event.data.owner",`, `"key":"event.data.owner",`, `"key":"event.history ? null : event.data.owner",`) +
		m.oneOf(``, `"ends":{"Closed":"true"},`) +
		m.oneOf(``, `"parts":{"Added":"event.data.lines"},`) +
		m.oneOf(``, `"indexes":{"by_sum":["sum"]},`) +
		`"when":{"Added":"{'sum': state.sum + event.data.amount}"` + m.oneOf(``, `,"Taken":"{'sum': state.sum - event.data.amount}"`) + `},` +
		`"guards":{` + m.oneOf(``, `"Checked":[{"rule":"state.sum < 9"}]`, `"Checked":[{"rule":"event.version != 4"}]`,
		`"Taken":[{"rule":"state.sum >= event.data.amount"}]`, `"Added":[{"rule":"event.history || state.sum < 12"}]`) + `}}`
}

// compareDefinition tries a definition, and then builds it by force.
func (m *dryRunModel) compareDefinition(name, definition string) {
	t, ctx := m.t, m.t.Context()
	tried, attempt, err := m.client.TryProjection(ctx, []byte(definition), client.TryOptions{For: 10 * time.Second})
	if err != nil || !attempt.Complete {
		t.Fatalf("the dry run of %s ended at position %d: %v", definition, attempt.Through, err)
	}
	if _, _, err := m.client.ApplyProjection(ctx, name, []byte(definition), true /* force */); err != nil {
		t.Fatalf("define %s: %v", definition, err)
	}
	var status client.Projection
	eventually.True(t, "the build is live or blocked", func() bool {
		status, err = m.client.Projection(ctx, name)
		return err == nil && (status.Blocked != nil || status.State == client.StateLive)
	})

	isBlocked := status.Blocked != nil
	failsAlways := strings.Contains(attempt.Refusal, "fails for every event") // a likely typo, whatever the build does
	if !failsAlways && (attempt.Refusal != "") != isBlocked {
		t.Errorf("%s: the dry run's refusal is %q, but the build's blocking event is %+v", definition, attempt.Refusal, status.Blocked)
	}
	if isBlocked {
		m.says("projection delete", name)
		return
	}

	var built []client.Row
	for row, err := range m.client.Rows(ctx, name, client.RowsOptions{}) {
		if err != nil {
			t.Fatal(err)
		}
		built = append(built, row)
	}
	if got, want := describeRows(tried), describeRows(built); got != want {
		t.Errorf("%s: the dry run's rows are\n%sand the build's are\n%s", definition, got, want)
	}
}

func describeRows(rows []client.Row) (text string) {
	for _, row := range rows {
		text += fmt.Sprintf("%s: %s after %d events, stopped by %+v\n", row.Key, row.State, row.Events, row.Failed)
	}
	return text
}

var (
	rejectedLine = regexp.MustCompile(`(?m)^cairn: line (\d+):`)
	changedRows  = regexp.MustCompile(`(?m)\d+ rows? of projection \w+ that live events wrote|^  row .*`)
)

// compareImport tries a file, and then imports it. It returns the messages of the dry run.
func (m *dryRunModel) compareImport(lines string) string {
	t := m.t
	file := writeFile(t, "events.ndjson", lines)
	triedCode, _, tried := m.run(t, "", "import", file, "--continue-on-error", "--dry-run", "--exit-code")
	code, _, imported := m.run(t, "", "import", file, "--continue-on-error")
	findings := func(text string) []string {
		rejected := rejectedLine.FindAllString(text, -1)
		return slices.Concat(rejected[:min(len(rejected), 10)], changedRows.FindAllString(text, -1)) // a dry run names ten lines
	}
	if triedCode != code || !slices.Equal(findings(tried), findings(imported)) || strings.Contains(tried+imported, "cannot check") {
		t.Errorf("for the file\n%sthe dry run exits with %d:\n%sand the import with %d:\n%s", lines, triedCode, tried, code, imported)
	}
	return tried
}
