package e2e

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"cairn/client"
	"cairn/client/internal/clienttest"
	"cairn/client/process"
	"cairn/event"
	"cairn/httpapi"
	"cairn/httpapi/memserver"
)

// warnings receives the lines of a logger.
type warnings func(line string)

func (w warnings) Write(line []byte) (int, error) {
	w(string(line))
	return len(line), nil
}

func (w warnings) logger() *slog.Logger {
	return slog.New(slog.NewTextHandler(w, &slog.HandlerOptions{Level: slog.LevelWarn}))
}

func TestFollow_LogsOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		var got []time.Duration
		logger := warnings(func(string) { got = append(got, time.Since(start).Truncate(10*time.Second)) }).logger()
		c := newLinkedClient(t, func(c *client.Config) { c.Logger, c.MaxBackoff = logger, time.Second }, func(w http.ResponseWriter, _ *http.Request) {
			if time.Since(start) < 100*time.Second {
				clienttest.Abort()
			}
			w.Header().Set("Content-Type", typeEvents)
			fmt.Fprint(w, "event: caught_up\ndata: {\"position\":1}\n\n")
		})
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
		defer cancel()
		for range c.Follow(ctx, client.FollowOptions{CaughtUp: func(uint64) { cancel() }}) {
		}
		if want := []time.Duration{10 * time.Second, 70 * time.Second, 100 * time.Second}; !slices.Equal(got, want) {
			t.Errorf("got warnings after %v, want %v", got, want)
		}
	})
}

func TestProcess_LogsIgnoredStart(t *testing.T) {
	ctx, lines := clienttest.Context(t), make(chan string, 100)
	s := memserver.New(t, func(o *httpapi.Options) { o.Logger = warnings(func(line string) { lines <- line }).logger() })
	c := newClient(t, nil, s.URL)
	d := definition(func(p *process.Process) error {
		p.Wait("PaymentReceived")
		return nil
	})
	if err := d.Define(ctx, c); err != nil {
		t.Fatal(err)
	}
	startProcessWorker(t, c, d)
	// The workflow's start event is repeated twice: while the instance waits for payment, and after it has ended.
	for _, before := range []string{"OrderPlaced", "PaymentReceived"} {
		tags := []string{"order:7"}
		r, err := c.Append(ctx, "order-7", []event.Event{{Type: before, Tags: tags}, {Type: "OrderPlaced", Tags: tags}})
		if err != nil {
			t.Fatal(err)
		}
		select {
		case line := <-lines:
			if want := fmt.Sprintf("group=fulfil position=%d\n", r.Last); !strings.HasSuffix(line, want) {
				t.Errorf("got %q, want %q", line, want)
			}
		case <-ctx.Done():
			t.Fatalf("no warning about the start after %s", before)
		}
	}
}
