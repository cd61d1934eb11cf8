package apischema_test

import (
	"encoding/json"
	"maps"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"cairn/event"
	"cairn/httpapi/apischema"
)

// These types only describe the API, so the tests compare them with the code that encodes and decodes it.

// rules returns the validation rules of a type's fields, by JSON name.
func rules[Form any]() map[string]string {
	all := map[string]string{}
	for _, field := range reflect.VisibleFields(reflect.TypeFor[Form]()) {
		if field.Anonymous {
			continue
		}
		name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		all[name] = field.Tag.Get("api")
	}
	return all
}

func TestEvent_MatchesEncoder(t *testing.T) {
	written := map[string]any{}
	for _, e := range []event.Event{
		{
			Data: []byte("1"), Meta: []byte("{}"), Tags: []string{"t"}, CorrelationID: "c", CausationID: "c", Compensates: "c", Schema: 1,
			Trace: event.JoinTrace("parent", "state"), Settles: []event.Settlement{{}}, By: "b", UpcastError: "u", Erased: true, History: true,
		},
		{Type: "T", ID: "1", ContentType: "image/png", Data: []byte{0}},
		{Data: []byte("1"), DataSize: 9, MetaSize: 9},
	} {
		if err := json.Unmarshal(event.AppendJSON(nil, &e), &written); err != nil {
			t.Fatal(err)
		}
	}
	if got, want := slices.Sorted(maps.Keys(rules[apischema.Event]())), slices.Sorted(maps.Keys(written)); !slices.Equal(got, want) {
		t.Errorf("got  %q\nwant %q", got, want)
	}
}

func TestNewEvent_HasTheLimits(t *testing.T) {
	inPath, named := rules[apischema.NewEvent](), rules[apischema.NewStreamEvent]()
	if delete(named, "stream"); !maps.Equal(inPath, named) {
		t.Errorf("NewEvent has %q, and NewStreamEvent has %q besides the stream", inPath, named)
	}
	for name, limit := range map[string]int{
		"type": event.MaxType, "id": event.MaxID, "correlation_id": event.MaxID, "causation_id": event.MaxID, "compensates": event.MaxID,
		"content_type": event.MaxContentType, "tags": event.MaxTags, "tracestate": event.MaxTraceState,
	} {
		if !slices.Contains(strings.Fields(inPath[name]), "max="+strconv.Itoa(limit)) {
			t.Errorf("%s has the rules %q, and its limit is %d", name, inPath[name], limit)
		}
	}
}

func TestProblem_HasAllCodes(t *testing.T) {
	source, err := os.ReadFile("../../client/api/problem.go")
	if err != nil {
		t.Fatal(err)
	}
	var want []string
	for _, code := range regexp.MustCompile(`(?m)^\tCode\w+ += "(.+?)"`).FindAllSubmatch(source, -1) {
		want = append(want, "urn:cairn:error:"+string(code[1]))
	}
	slices.Sort(want)
	got := slices.Sorted(strings.SplitSeq(strings.TrimPrefix(rules[apischema.Problem]()["type"], "enum="), "|"))
	if !slices.Equal(got, want) {
		t.Errorf("got  %q\nwant %q", got, want)
	}
}
