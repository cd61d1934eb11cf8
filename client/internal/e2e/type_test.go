package e2e

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"cairn/client"
	"cairn/client/internal/clienttest"
	"cairn/event"
	"cairn/httpapi/memserver"
)

func TestRegisterSchema(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := memserver.Open(t, nil)
		c := newLinkedClient(t, nil, f.ServeHTTP)
		register := func(number uint32, body string, want bool) {
			t.Helper()
			if created, err := c.RegisterSchema(clienttest.Context(t), "a/b", number, []byte(body)); err != nil || created != want {
				t.Errorf("%s: %v, %v", body, created, err)
			}
		}
		const second = `{"schema":{},"upcast":"{'n': data}","examples":[{"old":1,"new":{"n":1}}]}`
		register(1, `{"schema":{"maximum":12345678901234567890}}`, true)
		register(1, `{"schema":{"maximum":12345678901234567890}}`, false)
		_, err := c.RegisterSchema(clienttest.Context(t), "a/b", 2, []byte(`{"schema":{},"upcast":"data","examples":[{"old":1,"new":2}]}`))
		if p, ok := err.(*client.Problem); !ok || !client.IsBadDefinition(err) || p.Path != "examples[0].new" {
			t.Errorf("a wrong schema: %#v", err)
		}
		_, err = c.RegisterSchema(clienttest.Context(t), "a/b", 9, []byte(second))
		if p, ok := err.(*client.Problem); !ok || !client.IsSchemaConflict(err) || p.Newest != 1 || client.IsConflict(err) {
			t.Errorf("a wrong number: %#v", err)
		}
		impatient := newLinkedClient(t, func(c *client.Config) { c.RetryFor = 1 }, func(http.ResponseWriter, *http.Request) { clienttest.Abort() })
		if _, err := impatient.RegisterSchema(clienttest.Context(t), "a", 1, []byte(`{}`)); err == nil || !strings.Contains(err.Error(), "the schema was registered; it is safe to retry") {
			t.Errorf("an unknown outcome: %v", err)
		}

		// RegisterSchema waits until the projections that use the type are rebuilt and the schema is active.
		if _, err := c.DefineProjection(clienttest.Context(t), "p", []byte(`{"when":{"*":"{}"}}`)); err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(clienttest.Context(t))
		f.Replace("GET /v1/releases/{release}", func(w http.ResponseWriter, r *http.Request) {
			f.API.ServeHTTP(w, r)
			if ctx.Err() != nil {
				f.Paused.Store(false)
			}
			cancel()
		})
		f.Paused.Store(true)
		if created, err := c.RegisterSchema(ctx, "a/b", 2, []byte(second)); !created || !errors.Is(err, context.Canceled) {
			t.Errorf("a pending schema: %v, %v", created, err)
		}
		register(2, second, false)
		f.Paused.Store(true)
		register(3, `{"schema":{},"upcast":"data","examples":[{"old":{"n":1},"new":{"n":1}}]}`, true)
		if types, err := c.Types(clienttest.Context(t)); err != nil || len(types) != 1 || types[0].Newest != 3 {
			t.Errorf("types %+v, %v", types, err)
		}
	})
}

func TestTypes(t *testing.T) {
	c := newClient(t, nil, newNode(t).URL)
	const first = `{"schema":{"maximum":12345678901234567890}}`
	for _, s := range []struct {
		name   string
		number uint32
		body   string
	}{{"a/b", 1, first}, {"a/b", 2, `{"schema":{},"upcast":"{'n': data}","renamed":"c","examples":[{"old":1,"new":{"n":1}}]}`}, {"z", 1, first}} {
		if _, err := c.RegisterSchema(clienttest.Context(t), s.name, s.number, []byte(s.body)); err != nil {
			t.Fatal(err)
		}
	}
	types, err := c.Types(clienttest.Context(t))
	if err != nil || len(types) != 2 || types[0].Renamed != "c" || !slices.Equal(types[0].Schemas, []uint32{1, 2}) || types[1].Newest != 1 {
		t.Errorf("types %+v, %v", types, err)
	}
	if schema, err := c.Schema(clienttest.Context(t), "a/b", 1); err != nil || string(schema) != first {
		t.Errorf("schema %s, %v", schema, err)
	}
	if _, err := c.Schema(clienttest.Context(t), "a/b", 9); !client.IsNotFound(err) {
		t.Errorf("an unknown one: %v", err)
	}
}

func TestRead_Raw(t *testing.T) {
	f := newNode(t)
	addMany(f, 5)
	c := newClient(t, nil, f.URL)
	raw := client.ReadOptions{Raw: true}
	for range c.AllEvents(clienttest.Context(t), event.Filter{}, raw) {
		break
	}
	for range c.AllOfStream(clienttest.Context(t), "a", raw) {
		break
	}
	for range c.AllOfQuery(clienttest.Context(t), event.Query{}, raw) {
		break
	}
	for range c.Follow(clienttest.Context(t), client.FollowOptions{Raw: true}) {
		break
	}
	if all := f.Requests(""); len(all) != 4 || len(f.Requests("raw=true")) != 4 {
		t.Errorf("not all of these request raw events: %q", all)
	}
	for range c.Streams(clienttest.Context(t), "", "", raw) {
		break
	}
	if names := f.Requests("/v1/streams?"); len(names) != 1 || strings.Contains(names[0], "raw") {
		t.Errorf("names were requested with %q", names)
	}
}
