package appends

import (
	"bytes"
	"encoding/json"
	"encoding/json/jsontext"
	"errors"
	"strings"
	"testing"

	"cairn/event"
	"cairn/event/appendjson"
	"cairn/httpapi/request"
)

// strict uses an independent decoder to report whether b is one JSON value that the API allows.
func strict(b []byte) bool {
	v := jsontext.Value(bytes.Clone(b))
	return v.IsValid() && event.CheckDepth(b) == nil
}

// ofForm reports whether err maps to a 4xx status.
func ofForm(err error) bool {
	p, ok := errors.AsType[*request.Problem](err)
	if !ok {
		p = request.InvalidProblem(err)
	}
	return p != nil && p.StatusCode()/100 == 4
}

// tooDeep is nested deeper than any body may be.
var tooDeep = strings.Repeat("[", event.MaxDepth+1) + strings.Repeat("]", event.MaxDepth+1)

// The decoder never panics and accepts only strict JSON, although its scanner looks only for value boundaries.
func FuzzDecodeEvents(f *testing.F) {
	for _, seed := range []string{`{"type":"T"}`, `[{"type":"T","data":[1,2,{"a":"]}\"\\"}]},{"type":"U"}]`, "{\"type\":\"T\"}\n{\"type\":\"U\"}", `[]`, `[{},]`, `[1`, `[{"type":"T"}]]`, `["\\"`, `[{"type":"\"}`, tooDeep} {
		f.Add([]byte(seed), false)
		f.Add([]byte(seed), true)
	}
	f.Fuzz(func(t *testing.T, body []byte, lines bool) {
		events, err := decodeEvents(new(appendjson.Decoder), body, lines)
		if err != nil {
			if !ofForm(err) {
				t.Fatalf("%v is not an error of form", err)
			}
			return
		}
		if !lines {
			if !strict(body) {
				t.Fatalf("accepted what is not strict JSON: %q", body)
			}
			return
		}
		n := 0
		for _, line := range bytes.Split(body, []byte("\n")) {
			if line = bytes.Trim(line, appendjson.Space); len(line) > 0 {
				n++
				if !strict(line) {
					t.Fatalf("accepted a line that is not strict JSON: %q", line)
				}
			}
		}
		if n != len(events) {
			t.Fatalf("%d lines gave %d events", n, len(events))
		}
	})
}

func FuzzDecodeAppend(f *testing.F) {
	for _, seed := range []string{
		`{"events":[{"stream":"a","type":"T"}]}`, `{"events":[{"stream":"a","type":"T","data":{"x":1}}],"conditions":[{"stream":"a","version":7},{"stream":"b","exists":false},{"query":{"items":[{"types":["T"],"tags":["x:1"]}]},"after":123}]}`,
		`{}`, `{"events":[]}`, `{"events":[],"events":[]}`, `{"a`, `{"events" : [ ] , "conditions":[]} `, `{"\u0065vents":[]}`, `{"events":{}}`, `{"events":[{"stream":"a","type":"T"}],}`, tooDeep,
	} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		timed, err := decodeTimed(new(appendjson.Decoder), body)
		a := &timed.Append
		if err != nil {
			if !ofForm(err) {
				t.Fatalf("%v is not an error of form", err)
			}
			return
		}
		if !strict(body) {
			t.Fatalf("accepted what is not strict JSON: %q", body)
		}
		var form struct {
			Events     []json.RawMessage `json:"events"`
			Conditions []json.RawMessage `json:"conditions"`
		}
		if err := json.Unmarshal(body, &form); err != nil || len(form.Events) != len(a.Events) || len(form.Conditions) != len(a.Conditions) {
			t.Fatalf("%d events and %d conditions of %q (%v)", len(a.Events), len(a.Conditions), body, err)
		}
		if err := a.Check(); err != nil && !ofForm(err) {
			t.Fatal(err)
		}
	})
}

// Oversized lists are rejected before they are decoded, because each item takes many times its JSON size in memory.
func TestDecode_TooManyParts(t *testing.T) {
	items, texts := "["+strings.Repeat("{},", request.MaxBody/3-100)+"{}]", "["+strings.Repeat(`"",`, request.MaxBody/3-100)+`""]`
	for _, body := range []string{
		`{"conditions":[{"query":{"items":` + items + `}}]}`,
		`{"events":[{"tags":` + texts + `}]}`,
	} {
		allocs := testing.AllocsPerRun(1, func() {
			if _, err := decodeTimed(new(appendjson.Decoder), []byte(body)); !errors.As(err, new(*event.TooLargeError)) {
				t.Errorf("%.40s: %v", body, err)
			}
		})
		if allocs > 10_000 {
			t.Errorf("%.40s: %.0f allocations", body, allocs)
		}
	}
}
