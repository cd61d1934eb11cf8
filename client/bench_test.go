package client

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"

	"cairn/client/internal/clienttest"
	"cairn/event"
	"cairn/event/frames"
)

// BenchmarkAppend measures what an append costs the client and the connection if the node responds at
// once: `go test ./client -run - -bench Append -cpuprofile cpu.out`.
func BenchmarkAppend(b *testing.B) {
	for _, alone := range []bool{true, false} {
		for _, callers := range []int{1, 64, 256} {
			name := fmt.Sprintf("callers=%d", callers)
			if alone {
				name += "/by-itself"
			}
			b.Run(name, func(b *testing.B) { benchmarkAppend(b, callers, alone) })
		}
	}
}

func benchmarkAppend(b *testing.B, callers int, alone bool) {
	c, err := New(Config{Nodes: []string{clienttest.Serve(b, answerAtOnce)}, Fixed: true})
	if err != nil {
		b.Fatal(err)
	}
	defer c.Close()
	if alone {
		c.sharing.avoid(c.nodes.seeds[0], 1<<40)
	} else {
		clienttest.ShareAppends(b, c)
	}
	data := []byte(`"` + strings.Repeat("0123456789abcdef", 16)[:254] + `"`)
	b.ReportAllocs()
	b.ResetTimer()
	first := c.sharing.conn.Load()
	var running sync.WaitGroup
	for i := range callers {
		running.Go(func() {
			for range (b.N + i) / callers {
				if _, err := c.Append(context.Background(), "measured-7", []event.Event{{Type: "Measured", Data: data}}); err != nil {
					b.Error(err)
					return
				}
			}
		})
	}
	running.Wait()
	if c.sharing.conn.Load() != first || !alone && first.isOver() {
		b.Error("the shared connection was lost")
	}
}

// BenchmarkAppendStream measures the client's cost per append with AppendStream, if the node responds immediately.
func BenchmarkAppendStream(b *testing.B) {
	c, err := New(Config{Nodes: []string{clienttest.Serve(b, answerAtOnce)}, Fixed: true})
	if err != nil {
		b.Fatal(err)
	}
	defer c.Close()
	data := []byte(`"` + strings.Repeat("0123456789abcdef", 16)[:254] + `"`)
	lines := func(yield func(event.Append) bool) {
		for i := 0; i < b.N && yield(event.Append{Events: []event.Event{{Stream: "measured-7", Type: "Measured", Data: data}}}); i++ {
		}
	}
	b.ReportAllocs()
	for out, err := range c.AppendStream(b.Context(), lines, PipelineOptions{Interrupted: func(err error) { b.Fatal(err) }}) {
		if err != nil || out.Err != nil {
			b.Fatal(err, out.Err)
		}
	}
}

// answerAtOnce acknowledges every append immediately, without storing it.
func answerAtOnce(w http.ResponseWriter, r *http.Request) {
	const outcome = `"last_position":4711,"version":12,"versions":{"measured-7":12},"time":"2026-01-02T03:04:05.000000006Z","duplicate":false}` + "\n"
	switch {
	case r.URL.Path == "/v1/limits":
		_, _ = io.WriteString(w, `{"request":64}`)
		return
	case r.Header.Get("Content-Type") != typeLines:
		_, _ = io.Copy(io.Discard, r.Body)
		_, _ = io.WriteString(w, `{"first_position":4711,`+outcome)
		return
	}
	control := http.NewResponseController(w)
	_ = control.Flush()
	lines := bufio.NewReaderSize(r.Body, 64<<10)
	for position := 1; ; position++ {
		line, err := lines.ReadSlice('\n')
		if err != nil {
			return
		}
		request := []byte("{")
		if bytes.HasPrefix(line, []byte(`{"request":`)) {
			request = line[:bytes.IndexByte(line, ',')+1]
		}
		_, _ = fmt.Fprintf(w, `%s"status":201,"first_position":%d,%s`, request, position, outcome)
		if lines.Buffered() == 0 {
			_ = control.Flush()
		}
	}
}

// BenchmarkPage measures how long reading a page of a thousand events takes.
func BenchmarkPage(b *testing.B) {
	body := []byte(`{"events":[`)
	for i := range 1000 {
		if i > 0 {
			body = append(body, ',')
		}
		body = event.AppendJSON(body, &event.Event{
			Position: uint64(i + 1), Stream: fmt.Sprintf("measured-%d", i%100), Version: uint64(i/100 + 1), Time: 1767225845000000006,
			ID: event.NewID(), Type: "Measured", Data: []byte(`"` + strings.Repeat("0123456789abcdef", 16)[:254] + `"`),
		})
	}
	a := &response{node: "http://node", body: append(body, `],"head":1000}`...), header: http.Header{}}
	b.SetBytes(int64(len(a.body)))
	b.ReportAllocs()
	for b.Loop() {
		if p, err := a.page(nil, nil); err != nil || len(p.Events) != 1000 {
			b.Fatal(len(p.Events), err)
		}
	}
}

// BenchmarkEventDecoders compares the three ways in which the client decodes an event.
func BenchmarkEventDecoders(b *testing.B) {
	e := event.Event{
		Position: 812345, Stream: "order-7", Version: 3, Time: 1767225845000000006, ID: event.NewID(), Type: "OrderPlaced", Tags: []string{"customer:7"},
		Data: []byte(`{"customer":"c-7","items":[{"sku":"tea-250","count":2,"price":4.5},{"sku":"cup","count":1,"price":12}],"note":"Leave it at the door"}`),
	}
	text := event.AppendJSON(nil, &e)
	b.Run("general", func(b *testing.B) {
		for b.Loop() {
			if _, err := event.DecodeEvent(text); err != nil {
				b.Fatal(err)
			}
		}
	})
	b.Run("layout", func(b *testing.B) {
		var p eventParser
		for b.Loop() {
			if _, err := p.only(text); err != nil {
				b.Fatal(err)
			}
		}
	})
	b.Run("frames", func(b *testing.B) {
		frame := frames.Append(nil, &e)
		events := make([]event.Event, 0, 1)
		for b.Loop() {
			if got, _, err := frames.Decode(events, frame); err != nil || len(got) != 1 {
				b.Fatalf("got %d events and error %v, want 1 event", len(got), err)
			}
		}
	})
}
