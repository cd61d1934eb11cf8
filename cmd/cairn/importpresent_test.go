package main

import (
	"fmt"
	"strings"
	"testing"

	"cairn/client/process"
)

const copiesDefinition = `{"key":"event.data.copy","init":{"out":false},
	"when":{"Lent":"{'out': true}","Returned":"{'out': false}"},"guards":{"Lent":[{"rule":"event.history || !state.out"}]}}`

// loan returns one line for each type, for a loan of a copy.
func loan(stream, copy string, types ...string) (lines string) {
	for _, typ := range types {
		lines += fmt.Sprintf(`{"stream":%q,"type":%q,"id":%[2]q,"data":{"copy":%q}}`+"\n", stream, typ, copy)
	}
	return lines
}

func TestImport_NamesChangedLiveRows(t *testing.T) {
	t.Parallel()
	n := newProcessNode(t)
	n.defineLive("copies", copiesDefinition)
	n.defineLive("unguarded", `{"key":"event.data.copy","when":{"*":"{'last': event.id + event.stream}"}}`)
	n.defineLive("present", strings.Replace(copiesDefinition, "event.data.copy", "event.history ? null : event.data.copy", 1))
	n.succeeds(t, loan("loan-1", "lent", "Lent")+loan("loan-2", "same", "Lent", "Returned")+loan("loan-3", "covered", "Lent"), "import")
	n.succeeds(t, loan("old-1", "past", "Lent")+loan("old-2", "covered", "Lent"), "import", "--history")

	var past string
	for _, copy := range []string{"lent", "same", "covered", "past", "new"} {
		past += loan("old-"+copy, copy, "Lent", "Returned")
	}
	file := writeFile(t, "past.ndjson", past)
	said := n.says("import --history --dry-run", file)
	n.expect(said, "the history would change 2 rows of projection copies that live events wrote", "event.history ? null")
	out, errs := n.succeeds(t, past, "import", "--history")
	n.expect(errs, "the history has changed 2 rows of projection copies")
	n.expect(out, `"changed_rows":[{"name":"copies","count":2,`)
	for _, text := range []string{said, errs} {
		n.expect(text, `row "lent": /out true`, "false")
		n.expect(text, `row "covered"`)
		if got := strings.Count(text, "warning"); got != 1 {
			t.Errorf("got %d warnings, want 1:\n%s", got, text)
		}
	}
	n.expectNo(n.says("import --history", file), "warning")
}

func TestImport_NamesWaitingWorkflows(t *testing.T) {
	t.Parallel()
	n := newProcessNode(t)
	n.defineLive("stock", `{"match":{"category":"item"},"init":{"left":0},"when":{"Received":"{'left': state.left + 5}","Sold":"{'left': state.left - 5}"}}`)
	stop := n.work(process.Definition{Name: "ship", Key: "order", Begins: "OrderPlaced", Run: func(p *process.Process) error {
		p.WaitRow("stock", "item-1", "state.left > 0")
		return nil
	}})
	for _, tag := range []string{"order:1", "order:2", "order:3"} {
		n.add("orders", "OrderPlaced", tag)
	}
	n.awaitHandled("ship")
	stop()
	n.says("workflow end ship order:3")

	const past = `{"stream":"item-1","type":"Received","id":"a"}` + "\n" + `{"stream":"item-1","type":"Sold","id":"b"}` + "\n"
	n.expectNo(n.says("import --history", writeFile(t, "other.ndjson", strings.ReplaceAll(past, "item-1", "item-2"))), "warning")
	file := writeFile(t, "past.ndjson", past)
	for _, command := range []string{"import --history --dry-run", "import --history"} {
		said := n.says(command, file)
		n.expect(said, "the awaited rows of 2 instances of workflow ship")
		n.expect(said, `ship-2, for row "item-1" of stock`)
		n.expectNo(said, "ship-3")
	}
}
