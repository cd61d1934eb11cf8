package projections_test

import (
	"fmt"
	"strings"
	"testing"

	"cairn/event"
	"cairn/httpapi/apitest"
)

const (
	anyData      = `{"schema":{}}`
	noPins       = "Cairn-Schemas: none"
	keepsOldName = `,"unnamed":1`
	taskEvents   = "/v1/streams/task-1/events"
)

// toCompleted returns a version that only renames its type, with further members.
func toCompleted(more string) string {
	return `{"schema":{},"renamed":"Completed","upcast":"data","examples":[{"old":{},"new":{}}]` + more + `}`
}

// decision returns an append of one event. BASIS in its conditions stands for the current position.
func decision(ts *apitest.Server, typ, conditions string) string {
	basis := fmt.Sprintf(`"basis":"%d@%s"`, ts.Store.Last(), ts.Store.Machine.LogID())
	return fmt.Sprintf(`{"events":[{"stream":"task-1","type":%q,"id":"e%d","data":{}}],"conditions":[%s]}`,
		typ, ts.Store.Last(), strings.ReplaceAll(conditions, "BASIS", basis))
}

func TestIdentity_DecisionReadsItsEventsBack(t *testing.T) {
	const onStream = `{"stream":"task-1",BASIS}`
	const onBoth = `{"query":{"items":[{"types":["Done","Completed"]}]},BASIS}`
	onType := func(name string) string { return `{"query":{"items":[{"types":["` + name + `"]}]},BASIS}` }
	for _, c := range []struct{ more, read, other, pin string }{{keepsOldName, "Done", "Completed", "Done:2"}, {"", "Completed", "Done", "Done:1"}} {
		ts := apitest.Serve(t, apitest.NewNode())
		early := decision(ts, "Done", onStream)
		ts.Post("/v1/append", early).Check(t, 201)
		ts.Registers(t, "Done", anyData, toCompleted(c.more))
		ts.Do("PUT", "/v1/projections/tasks", `{"match":{"category":"task"}}`, apitest.IsJSON).Check(t, 202)
		ts.Get("/v1/projections/tasks/rows/task-1").Check(t, 200)
		ts.Post("/v1/append", early, noPins).Check(t, 200, `"duplicate":true`)

		for _, folded := range []string{
			`{"stream":"task-1","version":1},{"stream":"$types","version":5}`,
			onStream,
			onType(c.other),
			onType(c.other) + "," + onBoth,
			`{"query":{"items":[{"types":["` + c.other + `"]},{"types":["` + c.read + `"],"tags":["unrelated"]}]},BASIS}`,
			onStream + `,{"query":{"streams":["task-2"],"items":[{"types":["Done","Completed"]}]},BASIS}`,
		} {
			ts.Post("/v1/append", decision(ts, c.other, folded), noPins).Check(t, 422, "append "+c.read, "pin "+c.pin, "list both")
			ts.Post("/v1/append", decision(ts, c.read, folded), noPins).Check(t, 201)
		}
		for _, listsReadName := range []string{onBoth, onType(c.read), onStream + "," + onBoth} {
			ts.Post("/v1/append", decision(ts, c.other, listsReadName), noPins).Check(t, 201)
		}
		ts.Post("/v1/append", decision(ts, c.other, onStream)).Check(t, 201) // an older client does not send its pins
		ts.Post("/v1/append", decision(ts, c.other, onStream), "Cairn-Schemas: "+c.pin).Check(t, 201)
		ts.Post("/v1/append", decision(ts, c.other, onStream), "Cairn-Schemas: Not%2Cyet:1, "+c.pin).Check(t, 201)
		ts.Post("/v1/append", decision(ts, c.read, onStream), "Cairn-Schemas: "+c.pin).Check(t, 422, "append "+c.other)
		for _, invalid := range []string{"Done", "Done:0", "Done:1,Done:2", "%:1"} {
			ts.Post(taskEvents, `{"type":"Opened"}`, "Cairn-Schemas: "+invalid).Check(t, 400, "Cairn-Schemas")
		}
		ts.Post("/v1/append?schema="+c.pin, decision(ts, c.other, onStream)).Check(t, 201)
		ts.Post("/v1/append?schema="+c.pin, decision(ts, c.read, onStream)).Check(t, 422, "append "+c.other)
		timer := `{"timers":[{"in":"1h","events":[{"stream":"task-1","type":"` + c.other + `","data":{}}]}],`
		ts.Post("/v1/append", timer+decision(ts, "Opened", onStream)[1:], noPins).Check(t, 422, "append "+c.read)

		for _, unfolded := range []string{
			"",
			`{"stream":"task-1","exists":true}`,
			`{"stream":"task-2",BASIS}`,
			`{"stream":"task-1","projection":"tasks",BASIS}`,
			`{"query":{"items":[{"types":["Opened"]}]},BASIS}`,
		} {
			ts.Post("/v1/append", decision(ts, c.other, unfolded), noPins).Check(t, 201)
		}
		ts.Post("/v1/append", decision(ts, "Opened", `{"query":{"items":[{"types":["Done"]}]}}`)).Check(t, 409, `"conflicting_type":"`+c.read+`"`)
	}
}

func TestIdentity_RetryUnderAnotherName(t *testing.T) {
	for version, want := range map[uint32]int{event.ClusterVersionAliases: 409, event.ClusterVersionNewest: 200} {
		ts := apitest.Serve(t, apitest.NewNodeAt(version))
		ts.Post(taskEvents, `{"type":"Done","id":"a","data":{}}`).Check(t, 201)
		ts.Registers(t, "Done", anyData, toCompleted(keepsOldName))
		ts.Post(taskEvents, `{"type":"Completed","id":"a","data":{}}`).Check(t, want)
		ts.Post(taskEvents, `{"type":"Completed","id":"a","data":{"n":1}}`).Check(t, 409, "id-reused")
		ts.Post(taskEvents, `{"type":"Opened","id":"a","data":{}}`).Check(t, 409, "id-reused")
	}
}

func binaryEvent(typ string) string {
	return `{"type":"` + typ + `","content_type":"application/protobuf","data_base64":"CP8B"}`
}

func TestIdentity_BinaryData(t *testing.T) {
	for more, unpinned := range map[string]string{keepsOldName: "Done", "": "Completed"} {
		ts := apitest.Serve(t, apitest.NewNode())
		ts.Post(taskEvents, binaryEvent("Done")).Check(t, 201)
		ts.Registers(t, "Done", anyData, toCompleted(more))
		ts.Post(taskEvents, binaryEvent("Done")).Check(t, 201)
		ts.Post(taskEvents, binaryEvent("Completed")).Check(t, 201)
		ts.Post(taskEvents+"?schema=Done:1", binaryEvent("Done")).Check(t, 201)
		ts.Post(taskEvents+"?schema=Done:2", binaryEvent("Completed")).Check(t, 201)
		for pin, name := range map[string]string{"": unpinned, "?schema=Done:1": "Done", "?schema=Done:2": "Completed"} {
			got := ts.Get(taskEvents + pin).Body
			if strings.Count(got, `"type":"`+name+`"`) != 5 || strings.Count(got, "CP8B") != 5 {
				t.Errorf("read%s = %s, want 5 unchanged events of type %s", pin, got, name)
			}
		}
	}
}

func TestIdentity_BinaryDataRejected(t *testing.T) {
	for _, c := range []struct {
		version uint32
		schemas []string
	}{
		{event.ClusterVersionAliases, []string{anyData}},
		{event.ClusterVersionNewest, []string{`{"schema":{"type":"object"}}`}},
		{event.ClusterVersionNewest, []string{anyData, `{"schema":{},"upcast":"{'n': 1}","unnamed":1,"examples":[{"old":{},"new":{"n":1}}]}`}},
	} {
		ts := apitest.Serve(t, apitest.NewNodeAt(c.version))
		e := &event.Event{Stream: "task-1", Type: "Done", ContentType: "application/protobuf", Data: []byte{8}}
		if err := ts.Store.Machine.Catalog().Types().CheckBinary(e); err != nil {
			t.Errorf("CheckBinary without schemas = %v, want nil", err)
		}
		ts.Registers(t, "Done", c.schemas...)
		ts.Post(taskEvents, binaryEvent("Done")).Check(t, 422)
		if ts.Store.Machine.Catalog().Types().CheckBinary(e) == nil {
			t.Errorf("CheckBinary with %s = nil, want an error", c.schemas)
		}
	}
}

func TestIdentity_EventThatViolatesFirstSchema(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	ts.Post(taskEvents, `{"type":"Done","data":7}`).Check(t, 201)
	ts.Registers(t, "Done", `{"schema":{"type":"object"}}`, toCompleted(""))
	for query, name := range map[string]string{"": "Completed", "?schema=Done:2": "Completed", "?schema=Done:1": "Done", "?raw=true": "Done"} {
		ts.Get(taskEvents+query).Check(t, 200, `"type":"`+name+`"`, `"data":7`)
	}
	ts.Registers(t, "Completed", `{"schema":{},"upcast":"data * 100","examples":[{"old":1,"new":100}]}`)
	ts.Get(taskEvents).Check(t, 200, `"type":"Completed"`, `"data":700`)
}

func TestIdentity_ListedOnce(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	ts.Registers(t, "Done", anyData, toCompleted(keepsOldName))
	ts.Post(taskEvents, `[{"type":"Completed"},{"type":"Created"},{"type":"Done"},{"type":"Opened"}]`).Check(t, 201)
	entry := func(name string, events, fromEnd uint64) string {
		return fmt.Sprintf(`{"name":%q,"events":%d,"position":%d}`, name, events, ts.Store.Last()-fromEnd)
	}
	created, done, opened := entry("Created", 1, 2), entry("Done", 2, 1), entry("Opened", 1, 0)
	for query, want := range map[string][]string{
		"":                       {created, done, opened},
		"&order=events":          {done, created, opened},
		"&after=Created&limit=1": {done},
		"&after=Done":            {opened},
		"&prefix=Comp":           {entry("Completed", 2, 1)},
	} {
		ts.Get("/v1/names?kind=type"+query).Check(t, 200, "["+strings.Join(want, ",")+"]")
	}
	ts.Get("/v1/types").Check(t, 200, `"names":["Done","Completed"],"read_as":"Done"`)
}

func TestIdentity_Groups(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	ts.Do("PUT", "/v1/groups/mail", `{"match":{"types":["Done"]}}`, apitest.IsJSON).Check(t, 201)
	ts.Post(taskEvents, `{"type":"Done","data":{}}`).Check(t, 201)
	ts.Registers(t, "Done", anyData, toCompleted(keepsOldName))
	for _, name := range []string{"Completed", "Done"} { // new and old workers start in turn
		ts.Do("PUT", "/v1/groups/mail", `{"match":{"types":["`+name+`"]}}`, apitest.IsJSON).Check(t, 200)
	}
	ts.Post("/v1/groups/mail/lease", `{"wait":"30s"}`).Check(t, 200, "task-1")
	ts.Do("PUT", "/v1/types/Completed/schemas/1?dry_run=true", anyData, apitest.IsJSON).Check(t, 200, `"readers"`)

	ts.Require()
	worker := ts.Token(t, "mailer", event.Rights{Work: []string{"mail"}})
	ts.Post("/v1/query", `{"query":{"items":[{"types":["Completed"]}]}}`, worker).Check(t, 200, "task-1")
	ts.Post("/v1/query", `{"query":{"items":[{"types":["Opened"]}]}}`, worker).Check(t, 403)
}
