package process

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"cairn/client/api"
)

// Check validates a workflow definition and returns all errors.
func Check(name string, d *api.ProcessDefinition) error {
	var faults []error
	for _, field := range []struct{ name, text string }{{"Name", name}, {"Key", d.Key}, {"Begins", d.Begins}} {
		if field.text == "" {
			faults = append(faults, fmt.Errorf("%s is missing", field.name))
		}
	}
	if strings.Contains(name, "-") {
		faults = append(faults, errors.New("the name has a '-', which would end the category of the streams"))
	}
	return errors.Join(faults...)
}

// Types returns the union of a consumer group's event types and those that d needs. It never removes a type, because an
// older version of the application may still be running.
func Types(name string, d *api.ProcessDefinition, group []string) []string {
	all := slices.Clone(group)
	for _, typ := range append([]string{d.Begins, name + "." + TypeWoken}, d.Hears...) {
		if !slices.Contains(all, typ) {
			all = append(all, typ)
		}
	}
	return all
}

// List returns the definition of the projection that lists unfinished workflows. DESIGN.md describes its rows.
func List(name string) []byte { return []byte(strings.ReplaceAll(list, "NAME", name)) }

// IsList reports whether definition looks like the workflow list projection that List(name) returns.
func IsList(name string, definition []byte) bool {
	var d struct{ When, Ends map[string]json.RawMessage }
	g := Group{Name: name}
	return json.Unmarshal(definition, &d) == nil && d.When[g.Own(TypeWaiting)] != nil && d.Ends[g.Own(TypeEnded)] != nil
}

const list = `{
"name": "NAME",
"match": {"stream_prefix": "NAME-"},
"init": {"steps": 0, "did": []},
"when": {
	"NAME.Begun": "{'begun': state.?begun.orValue(event.time), 'since': event.time, 'waiting': null, 'doing': null}",
	"NAME.Waiting": "{'since': event.time, 'waiting': {'id': event.data.id, 'for': event.data.for, 'until': event.data.?until.orValue(null)}}",
	"NAME.Waited": "{'since': event.time, 'waiting': null}",
	"NAME.Started": "{'since': event.time, 'waiting': null, 'doing': {'id': event.data.id, 'step': event.data.step}}",
	"NAME.NotDone": "{'since': event.time, 'doing': null}",
	"NAME.Reached": "{'since': event.time}",
	"NAME.Failed": "{'since': event.time, 'waiting': null, 'doing': null, 'steps': state.steps + 1, 'did': (state.did + [event.data.step]).slice(state.did.size() < 10 ? 0 : 1, state.did.size() + 1), 'failure': event.data.failure.substring(0, math.least(event.data.failure.size(), 200))}",
	"*": "{'since': event.time, 'waiting': null, 'doing': null, 'steps': state.steps + 1, 'did': (state.did + [event.type]).slice(state.did.size() < 10 ? 0 : 1, state.did.size() + 1), 'failure': null}"
},
"ends": {"NAME.Ended": true}
}`
