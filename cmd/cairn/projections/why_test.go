package projections

import (
	"context"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"reflect"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"cairn/client"
	"cairn/cmd/cairn/cli"
	"cairn/event"
	"cairn/httpapi/memserver"
	"cairn/internal/jsondiff"
)

// anyMembers draws the members of a merge patch, nested to a depth.
func anyMembers(t *rapid.T, depth int) map[string]any {
	members := map[string]any{}
	for _, name := range []string{"a", "b", "c/d"} {
		switch rapid.IntRange(0, 5).Draw(t, name) {
		case 0:
			members[name] = nil
		case 1:
			members[name] = rapid.IntRange(0, 2).Draw(t, "number")
		case 2:
			members[name] = []any{rapid.IntRange(0, 2).Draw(t, "element"), "x"}
		case 3, 4:
			if depth > 0 {
				members[name] = anyMembers(t, depth-1)
			}
		}
	}
	return members
}

// An event's reported changes equal the diff of the full states before and after it.
func TestMergeData_MatchesFullDiff(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		state := map[string]any{}
		whole := func() []byte {
			b, err := json.Marshal(state, json.Deterministic(true))
			if err != nil {
				t.Fatal(err)
			}
			return b
		}
		for range 8 {
			data, err := json.Marshal(anyMembers(t, 2))
			if err != nil {
				t.Fatal(err)
			}
			before := whole()
			got, err := mergeData(state, &event.Event{Data: data})
			if err != nil {
				t.Fatal(err)
			}
			if want, err := jsondiff.Of(before, whole()); err != nil || jsondiff.Text(got) != jsondiff.Text(want) {
				t.Fatalf("%s merged into %s: %s; want %s", data, before, jsondiff.Text(got), jsondiff.Text(want))
			}
		}
	})
}

// Only the fields that an event touches are examined, however large the state is.
func TestAffected(t *testing.T) {
	items := map[string]any{}
	for i := range 1000 {
		items[fmt.Sprint(i)] = i
	}
	got := affected(map[string]any{"items": items, "n": 1}, map[string]any{"items": map[string]any{"7": nil, "new": 1}, "m": 2})
	if want := (map[string]any{"items": map[string]any{"7": 7}}); !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

// An interrupt stops the command immediately, even in the middle of a page.
func TestWhy_Interrupted(t *testing.T) {
	f := memserver.New(t, nil)
	for _, id := range []string{"a", "b", "c"} {
		f.Add(event.Event{Stream: "account-42", Type: "Renamed", ID: id, Data: fmt.Appendf(nil, `{"name":%q}`, id)})
	}
	c, err := client.New(client.Config{Nodes: []string{f.URL}})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	rows := `{"name":"account","match":{"category":"account"},"when":{"Renamed":"{'name': event.data.name}"}}`
	define := NewProjection(&cli.App{Stdin: strings.NewReader(rows), Stdout: io.Discard, Stderr: io.Discard, Timeout: time.Minute, Resolved: &cli.Target{Nodes: []string{f.URL}}})
	define.SetArgs([]string{"apply", "-f", "-"})
	if err := define.ExecuteContext(t.Context()); err != nil {
		t.Fatal(err)
	}
	for _, s := range []subject{{key: "account-42"}, {key: "account-42", projection: "account"}} {
		state, err := s.read(t.Context(), c, client.StateOptions{})
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		var seen []error
		for _, err := range s.steps(ctx, c, &state) {
			seen = append(seen, err)
			cancel()
		}
		if len(seen) != 2 || seen[0] != nil || !errors.Is(seen[1], context.Canceled) {
			t.Errorf("%+v: steps ended with %v", s, seen)
		}
	}
}

// BenchmarkMergeData merges events into a large state. Each event adds one field.
func BenchmarkMergeData(b *testing.B) {
	state := map[string]any{}
	add := func(i int) {
		if _, err := mergeData(state, &event.Event{Data: fmt.Appendf(nil, `{"m%d":"some text"}`, i)}); err != nil {
			b.Fatal(err)
		}
	}
	for i := range 10_000 {
		add(i)
	}
	for i := 0; b.Loop(); i++ {
		add(i % 10_000)
	}
}
