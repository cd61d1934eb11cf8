package reads

import (
	"encoding/json/jsontext"
	"errors"
	"strings"
	"testing"

	"cairn/client/api"
	"cairn/event"
	"cairn/httpapi/request"
)

// Oversized lists are rejected before they are decoded, because each item takes many times its JSON size in memory.
func TestQuery_TooManyParts(t *testing.T) {
	items, texts := "["+strings.Repeat("{},", request.MaxBody/3-100)+"{}]", "["+strings.Repeat(`"",`, request.MaxBody/3-100)+`""]`
	for _, body := range []string{
		`{"query":{"items":` + items + `}}`,
		`{"query":{"items":[{"types":` + texts + `}]}}`,
	} {
		allocs := testing.AllocsPerRun(1, func() {
			_, err := decodeQuestion([]byte(body))
			if p, ok := errors.AsType[*request.Problem](err); !ok || p.Code != api.CodeTooLarge {
				t.Errorf("%.40s: %v", body, err)
			}
		})
		if allocs > 10_000 {
			t.Errorf("%.40s: %.0f allocations", body, allocs)
		}
	}
}

// Any request body decodes to either a query or a problem.
func FuzzDecodeQuestion(f *testing.F) {
	f.Add([]byte(`{"query":{"items":[{"types":["T"],"tags":["x:1"]}]},"after":0,"limit":100}`))
	f.Add([]byte(`{"query":{"items":[]}}`))
	f.Add([]byte(`{"query":{"items":[{"types":[`))
	f.Fuzz(func(t *testing.T, body []byte) {
		q, err := decodeQuestion(body)
		var p *request.Problem
		switch {
		case err != nil && !errors.As(err, &p):
			t.Fatalf("%v is no problem", err)
		case err == nil && (!jsontext.Value(body).IsValid() || event.CheckDepth(body) != nil):
			t.Fatalf("accepted what is not strict JSON: %q", body)
		case err == nil && (q.query.Check() != nil || len(q.query.Items) == 0):
			t.Fatalf("accepted %+v", q)
		}
	})
}
