package main

import (
	"context"
	_ "embed"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"time"

	"cairn/client"
)

//go:embed page.html
var page []byte

// serve serves the live page until ctx is cancelled.
func serve(ctx context.Context, c *client.Client, node, address string, stdout io.Writer) error {
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return err
	}
	server := http.Server{Handler: routes(c, node), ReadHeaderTimeout: 10 * time.Second}
	defer context.AfterFunc(ctx, func() { _ = server.Close() })()
	fmt.Fprintf(stdout, "http://%s\n", listener.Addr())
	err = server.Serve(listener)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	return err
}

func routes(c *client.Client, node string) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /{$}", func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write(page) })
	mux.Handle("GET /ui/", http.RedirectHandler(node+"/ui/", http.StatusFound)) // the browser keeps the fragment
	mux.HandleFunc("GET /tasks", func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "text/event-stream")
		b, err := newBoard(c, r.FormValue("tenant")) // a real application takes the tenant from the user's session
		if err == nil {
			err = b.watch(r.Context(), r.FormValue("search"), r.FormValue("after"), w)
		}
		_ = send(w, listing{Error: err.Error()}) // fails only if the browser has left
	})
	return mux
}

// listing is one state of the page.
type listing struct {
	Tasks  []json.RawMessage `json:"tasks,omitzero"`
	Total  int               `json:"total"`
	Capped bool              `json:"capped,omitzero"`
	Next   string            `json:"next,omitzero"`
	Error  string            `json:"error,omitzero"`
}

// watch sends a page of tasks, and sends it again whenever a row of the tenant changes. It returns only with an error.
func (b board) watch(ctx context.Context, text, after string, w http.ResponseWriter) error {
	for {
		found, err := b.search(ctx, text, after)
		if err != nil {
			return err
		}
		shown := listing{Total: found.Count, Capped: found.CountCapped, Next: found.Next}
		for _, row := range found.Rows {
			shown.Tasks = append(shown.Tasks, row.State)
		}
		if err := send(w, shown); err != nil {
			return err
		}
		read := client.Checkpoint{Log: found.Log, Position: found.AsOf}
		_, err = b.c.RowChanges(ctx, "task", client.RowChangesOptions{Prefix: b.prefix, After: read, Wait: 30 * time.Second, Limit: 1})
		if err != nil {
			return err
		}
	}
}

// send writes one server-sent event.
func send(w http.ResponseWriter, l listing) error {
	data, err := json.Marshal(l)
	if err != nil {
		return err
	}
	if _, err := fmt.Fprintf(w, "data: %s\n\n", data); err != nil {
		return err
	}
	return http.NewResponseController(w).Flush()
}
