package e2e

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"testing"

	"cairn/client"
	"cairn/client/internal/clienttest"
	"cairn/event"
	"cairn/httpapi/memserver"
)

func TestFollow_Start(t *testing.T) {
	f := newNode(t)
	f.Add(event.Event{Stream: "a/b", Type: "T"}, event.Event{Stream: "a/b", Type: "T"})
	var asked string
	f.Replace("/", func(w http.ResponseWriter, r *http.Request) {
		asked = r.URL.RequestURI() + " " + r.Header.Get("Last-Event-ID")
		f.API.ServeHTTP(w, r)
	})
	for _, test := range []struct {
		name  string
		o     client.FollowOptions
		asked string
		first uint64
	}{
		{"all", client.FollowOptions{}, "/v1/events ", 1},
		{"stream", client.FollowOptions{Filter: event.Filter{Stream: "a/b"}}, "/v1/streams/a%2Fb/events ", 2},
		{"after", client.FollowOptions{After: 2, Local: true}, "/v1/events?consistency=local 2", 3},
		{"after of a log", client.FollowOptions{After: 2, Log: memserver.LogID}, "/v1/events 2@" + memserver.LogID, 3},
	} {
		t.Run(test.name, func(t *testing.T) {
			got, err := clienttest.Collect(t, newClient(t, nil, f.URL), test.o, 3)
			if err != nil || !slices.Equal(got, clienttest.Positions(test.first, 3)) || asked != test.asked {
				t.Errorf("got %v, %v, %q", got, err, asked)
			}
		})
	}
	_, err := clienttest.Collect(t, newClient(t, nil, "h:1"), client.FollowOptions{Filter: event.Filter{Stream: "a", Category: "c"}}, 1)
	if err == nil {
		t.Error("stream and category: no error")
	}
}

func TestFollow_ContextDone(t *testing.T) {
	ctx, cancel := context.WithCancel(clienttest.Context(t))
	defer cancel()
	var last error
	for _, err := range newClient(t, nil, newNode(t).URL).Follow(ctx, client.FollowOptions{}) {
		cancel() // after the only event
		last = err
	}
	if !errors.Is(last, context.Canceled) {
		t.Errorf("got %v", last)
	}
}
