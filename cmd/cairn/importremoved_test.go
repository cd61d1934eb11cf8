package main

import (
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"cairn/client"
	"cairn/cmd/cairn/importer"
	"cairn/event"
	"cairn/internal/testutil/eventually"
)

// expectReferences compares the ID, correlation ID, causation ID and compensated ID of the visible events.
func (n *processNode) expectReferences(want ...string) {
	n.t.Helper()
	var got []string
	for _, e := range n.stored(n.t) {
		if e.Type != "Noise" {
			got = append(got, strings.Join([]string{e.ID, e.CorrelationID, e.CausationID, e.Compensates}, ","))
		}
	}
	if !slices.Equal(got, want) {
		n.t.Errorf("events = %q, want %q", got, want)
	}
}

func TestImport_ReturningTenant(t *testing.T) {
	t.Parallel()
	for _, comparison := range []string{"scan", "scan without $deletions", "lookups"} {
		t.Run(comparison, func(t *testing.T) {
			t.Parallel()
			n := newProcessNode(t)
			data := []byte("1")
			n.append(event.Event{Stream: "shared", Type: "T", ID: "s", Data: data})
			_, err := n.client.Append(t.Context(), "acme.a", []event.Event{
				{Type: "T", ID: "a", CausationID: "s", Data: data},
				{Type: "T", ID: "b", CorrelationID: "a", CausationID: "a", Compensates: "a", Data: data},
			})
			if err != nil {
				t.Fatal(err)
			}
			n.says("append acme.c --type T --id c --correlation-id a --causation-id b")
			file := writeFile(t, "acme.ndjson", n.ok(t, "", "export", "--tenant", "acme."))
			offboard := func() {
				n.says("offboard acme. --reason r --yes")
				for i := 0; comparison == "lookups" && i < 2*importer.ScanLimit(3); i++ {
					n.append(event.Event{Stream: "acme.noise", Type: "Noise", ID: event.NewID(), Data: data})
				}
			}
			if comparison == "scan without $deletions" {
				n.Replace("GET /v1/streams/{stream}/events", func(w http.ResponseWriter, r *http.Request) {
					if strings.Contains(r.URL.Path, event.StreamDeletions) {
						fail(w, 403, "forbidden", "no permission", "")
						return
					}
					n.API.ServeHTTP(w, r)
				})
			}

			offboard()
			for _, flags := range []string{"", "--erased-anew"} {
				n.expect(n.says("import --dry-run "+flags, file), "0 new", "3 deleted (--removed-anew")
				n.expect(n.says("import "+flags, file), "3 lines were not appended", "--removed-anew")
			}
			n.expectReferences("s,,,")

			// The first import is interrupted, and the tenant leaves again before it is repeated.
			n.expect(n.says("import --removed-anew --dry-run", file), "3 events get new ids")
			n.expect(n.says("import --removed-anew --to-line 1", file), "1 appended")
			offboard()
			n.expect(n.says("import --removed-anew --to-line 2", file), "2 appended")
			n.expect(n.says("import --removed-anew --from-line 3", file), "1 appended")
			for _, flags := range []string{"--removed-anew", "--erased-anew", ""} {
				n.expect(n.says("import --dry-run "+flags, file), "0 new, 3 in the log already")
				n.expect(n.says("import "+flags, file), "0 appended, 3 existed already")
			}
			n.expectReferences("s,,,", "a~3,,s,", "b~2,a~3,a~3,a~3", "c~2,a~3,b~2,")

			// An event that the log still has keeps its references.
			n.says("delete acme.a --yes")
			n.expect(n.says("import --removed-anew --dry-run", file), "2 new, 1 in the log already")
			n.expect(n.says("import --removed-anew", file), "2 appended, 1 existed already")
			n.expectReferences("s,,,", "c~2,a~3,b~2,", "a~4,,s,", "b~3,a~4,a~4,a~4")
		})
	}
}

func TestImport_RemovedAnewReferences(t *testing.T) {
	t.Parallel()
	n := newProcessNode(t)
	lines := []string{
		`{"stream":"gone","type":"T","id":"1","correlation_id":"own"}`,
		`{"stream":"early","type":"T","id":"e","causation_id":"1","correlation_id":"1"}`,
		`{"stream":"kept","type":"T","id":"1","correlation_id":"own"}`,
		`{"stream":"late","type":"T","id":"l","causation_id":"1"}`,
		`{"stream":"gone","type":"T","id":"2","causation_id":"1"}`,
	}
	n.succeeds(t, lines[0]+"\n"+lines[2], "import")
	n.says("delete gone --yes")
	file := writeFile(t, "all.ndjson", strings.Join(lines, "\n"))
	for _, want := range []string{"4 appended", "0 appended"} {
		n.expect(n.says("import --removed-anew", file), want)
		n.expectReferences("1,own,,", "1~2,own,,", "e,1,1~2,", "l,,1,", "2,,1~2,")
	}

	other := writeFile(t, "other.ndjson", `{"stream":"late","type":"Other","id":"l"}`)
	n.says("delete late --yes")
	n.expect(n.says("import --dry-run", other), "warning: 1 line has the id of a deleted event")
	if code, _, errs := n.run(t, "", "import", other); code != 1 || !strings.Contains(errs, "--removed-anew appends this one") {
		t.Errorf("another event with a deleted ID: got exit %d, %s, want 1 and the next step", code, errs)
	}
}

func TestImport_RemovedAnewLongestID(t *testing.T) {
	t.Parallel()
	n := newProcessNode(t)
	file := writeFile(t, "long.ndjson", fmt.Sprintf(`{"stream":"s","type":"T","id":%q,"data":1}`, strings.Repeat("x", event.MaxID)))
	n.says("import", file)
	for _, removal := range []string{"erase --stream s --reason r --yes", "erase --stream s --reason r --yes", "delete s --yes"} {
		n.says(removal)
		n.expect(n.says("import --removed-anew", file), "1 appended")
		n.expect(n.says("import --removed-anew", file), "0 appended")
	}
}

func TestImport_ReturningTenantWorkflows(t *testing.T) {
	t.Parallel()
	n := newProcessNode(t)
	var charges atomic.Int32
	n.work(billing(&charges))
	for _, id := range []string{"acme.1", "777", "acme.open", "acme.cancelled-open"} {
		n.add("acme.order-"+id, "Placed", "order:"+id)
	}
	n.soon("read bill-acme.open", "bill.Waiting")
	n.soon("read bill-acme.cancelled-open", "bill.Waiting")
	n.says("workflow cancel bill order:acme.cancelled-open --reason acme-reason")
	n.soon("read bill-acme.cancelled-open", "bill.Ended")
	n.awaitHandled("bill")
	file := writeFile(t, "acme.ndjson", n.ok(t, "", "export", "--tenant", "acme."))

	for range 2 {
		n.says("offboard acme. --reason r --yes")
		n.expectWorkflowStreams("")
		n.awaitHandled("bill")
		n.expect(n.says("import", file), "0 appended") // it appends no history, so the group may be active
		for _, args := range [][]string{{"import", file, "--removed-anew"}, {"import", file, "--removed-anew", "--dry-run"}} {
			if code, _, errs := n.run(t, "", args...); code != 1 || !strings.Contains(errs, "'cairn group pause bill'") {
				t.Errorf("%q: got exit %d, %s, want 1 and the next step", args, code, errs)
			}
		}

		n.says("group pause bill")
		n.says("import --removed-anew", file)
		n.says("group resume bill")
		if parked := n.awaitHandled("bill"); parked != 1 || charges.Load() != 4 {
			t.Errorf("got %d parked events and %d charges, want the unfinished workflow and the 4 original charges", parked, charges.Load())
		}
		n.expectNo(n.says("export"), "bill.Ignored")
		n.expect(n.says("import --removed-anew", file), "0 appended")
		exported := n.ok(t, "", "export", "--tenant", "acme.")
		for _, part := range []string{"receipt of acme.order-777", "receipt of acme.order-acme.1", "acme-reason"} {
			n.expect(exported, part)
		}
		n.says("workflow end bill order:acme.open")
	}
}

// awaitState waits until a row has a state, because a projection may be rebuilding.
func (n *processNode) awaitState(projection, key, want string) {
	n.t.Helper()
	var row client.Row
	var err error
	eventually.TrueOr(n.t, func() bool {
		row, err = n.client.Row(n.t.Context(), projection, key, client.StateOptions{})
		return err == nil && string(row.State) == want
	}, func() string {
		return fmt.Sprintf("row %s of %s = %s, %v, want %s", key, projection, row.State, err, want)
	})
}

func TestImport_RemovedAnewKeepsTotals(t *testing.T) {
	t.Parallel()
	n := newProcessNode(t)
	const rules = `"match":{"types":["Sold"]},"init":{"sum":0},"when":{"Sold":"{'sum': state.sum + event.data}"}`
	n.defineLive("sale", "{"+rules+"}")
	n.says("append acme.sale-1 --type Sold --id a --data 100")
	file := writeFile(t, "acme.ndjson", n.ok(t, "", "export"))
	n.says("delete acme.sale-1 --yes")
	n.defineLive("revenue", `{"key":"'all'",`+rules+"}")
	n.says("import --removed-anew", file) // one row was deleted with the stream, and the other has never counted the event

	// The second file has the position of the deleted event, and the first has that of an earlier copy.
	for _, file := range []string{writeFile(t, "newer.ndjson", n.ok(t, "", "export")), file} {
		n.says("delete acme.sale-1 --yes")
		n.expect(n.refuses("import --removed-anew --dry-run", file), "projection revenue still counts")
		_, advice, _ := strings.Cut(n.refuses("import --removed-anew", file), "with 'cairn ")
		command, _, _ := strings.Cut(advice, "'")
		n.says(command, "--yes")
		n.expect(n.says("import --removed-anew", file), "1 appended")
		n.awaitState("revenue", "all", `{"sum":100}`)
	}
	file = writeFile(t, "tenant.ndjson", n.ok(t, "", "export", "--tenant", "acme."))
	n.says("offboard acme. --reason r --yes")
	n.expect(n.says("import --removed-anew", file), "begins after version 1")
	n.awaitState("revenue", "all", `{"sum":100}`)
}

// The import has placed and paid an order, and live events have followed each of those steps.
func TestImport_ErasedAnewComparesRows(t *testing.T) {
	t.Parallel()
	const placed = `{"stream":"order-1","type":"Placed","id":"a","tags":["import"],"data":%d}`
	const paid = `{"stream":"order-1","type":"Paid","id":"b","tags":["import"]}`
	for _, c := range []struct{ between, want string }{
		{"Noted", `{"notes":2,"status":"paid","total":100}`},
		{"Reminded", ""}, // the copy of Placed would overwrite its fee
	} {
		n := newProcessNode(t)
		n.defineLive("order", `{"match":{"category":"order"},"init":{"notes":0,"status":"","total":0},"when":{"Placed":"{'total': event.data}",
			"Paid":"{'status': 'paid'}","Noted":"{'notes': state.notes + 1}","Reminded":"{'total': state.total + 5}"}}`)
		n.says("import", writeFile(t, "placed.ndjson", fmt.Sprintf(placed, 1)))
		n.add("order-1", c.between)
		n.says("import", writeFile(t, "paid.ndjson", paid))
		n.add("order-1", "Noted")
		n.says("erase --tag import --reason r --yes")

		file := writeFile(t, "corrected.ndjson", fmt.Sprintf(placed, 100)+"\n"+paid)
		if c.want == "" {
			n.expect(n.refuses("import --erased-anew", file), "still has later events")
			continue
		}
		n.expect(n.says("import --erased-anew", file), "some copies follow events")
		n.awaitState("order", "order-1", c.want)
	}
}

func TestImport_RemovedAnewKeepsOrder(t *testing.T) {
	t.Parallel()
	for removal, flag := range map[string]string{"delete account-1 --before 2": "--removed-anew", "erase --tag first --reason r": "--erased-anew"} {
		n := newProcessNode(t)
		n.defineLive("account", `{"match":{"category":"account"},"when":{"Opened":"{'open': true}","Closed":"{'open': false}"}}`)
		n.add("account-1", "Opened", "first")
		n.add("account-1", "Closed")
		file := writeFile(t, "account.ndjson", n.ok(t, "", "export"))
		n.says(removal, "--yes")
		n.expect(n.refuses("import --dry-run", flag, file), "still has later events")
		n.expect(n.refuses("import", flag, file), "still has later events", "cairn erase --stream account-1")

		n.says("erase --stream account-1 --reason r --yes")
		n.expect(n.says("import --removed-anew --history", file), "2 appended")
		n.awaitState("account", "account-1", `{"open":false}`)
	}
}

var listedErasure = regexp.MustCompile(`undoes erasure (\S+) `)

// undoneErasures returns the output of an import's dry run, and the IDs of the erasures that it lists.
func (n *processNode) undoneErasures(flag, file string) (output string, ids []string) {
	n.t.Helper()
	output = n.says("import --dry-run", flag, file)
	for _, match := range listedErasure.FindAllStringSubmatch(output, -1) {
		ids = append(ids, match[1])
	}
	if len(ids) == 0 || !strings.Contains(output, "--undo-erasure") {
		n.t.Fatalf("%s: got %s, want a list of erasures and the next step", flag, output)
	}
	return output, ids
}

// expectWithData compares the IDs of the visible events that are not erased.
func (n *processNode) expectWithData(want string) {
	n.t.Helper()
	var ids []string
	for _, e := range n.stored(n.t) {
		if !e.Erased {
			ids = append(ids, e.ID)
		}
	}
	if got := strings.Join(ids, " "); got != want {
		n.t.Errorf("events with data = %q, want %q", got, want)
	}
}

// tenantWithTwoPeople returns a node with the events ann and bob in one stream, and the file of their export.
func tenantWithTwoPeople(t *testing.T) (*processNode, string) {
	n := newProcessNode(t)
	n.says("append acme.orders --type T --id ann --tag customer:ann --data 1")
	n.says("append acme.orders --type T --id bob --data 2")
	return n, writeFile(t, "acme.ndjson", n.ok(t, "", "export"))
}

func TestImport_KeepsPersonErased(t *testing.T) {
	t.Parallel()
	for flag, removal := range map[string]string{
		"--removed-anew": "offboard acme. --reason left --yes",
		"--erased-anew":  "erase --stream acme.orders --reason wrong --yes",
	} {
		n, file := tenantWithTwoPeople(t)
		n.says("erase --tag customer:ann --reason request-17 --by dpo --yes")
		n.says(removal)
		output, ids := n.undoneErasures(flag, file)
		n.expect(output, ids[0], "by dpo", "--tag customer:ann", "request-17", "1 line: 1")

		n.expect(n.says("import --undo-erasure misspelled", flag, file), "misspelled restores no line")
		n.expectWithData("")
		args := []string{flag, file, "--undo-erasure", strings.Join(ids[1:], ",")}
		n.expect(n.says("import --dry-run", args...), "1 kept erased")
		for range 2 {
			n.says("import", args...)
			n.expectWithData("bob~2")
		}
	}
}

// The file has only the positions of the originals, and a restricted token cannot read the erasures.
func TestImport_ErasedPersonAmongCopies(t *testing.T) {
	t.Parallel()
	for _, isRestricted := range []bool{false, true} {
		n, file := tenantWithTwoPeople(t)
		if isRestricted {
			n.Replace("GET /v1/streams/{stream}/events", func(w http.ResponseWriter, r *http.Request) {
				if strings.Contains(r.URL.Path, event.StreamErasures) {
					fail(w, 403, "forbidden", "no permission", "")
					return
				}
				n.API.ServeHTTP(w, r)
			})
		}
		n.says("offboard acme. --reason left --yes")
		n.expect(n.says("import --removed-anew", file), "undoes erasure", "2 lines")

		n.says("erase --tag customer:ann --reason request --yes")
		n.says("offboard acme. --reason left --yes")
		_, ids := n.undoneErasures("--removed-anew", file)
		if len(ids) != 2 {
			t.Fatalf("got the erasures %q, want the person's and the tenant's", ids)
		}
		n.says("import --removed-anew --undo-erasure", ids[1], file)
		n.expectWithData("bob~3")
	}
}
