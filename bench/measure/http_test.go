package measure

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
)

var long = strings.Repeat("0123456789", 10_000)

// serve starts a server that covers the response framings that a node may use.
func serve(t *testing.T) *Conn {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var body bytes.Buffer
		_, _ = body.ReadFrom(r.Body)
		switch r.URL.Path {
		case "/append":
			w.WriteHeader(http.StatusCreated)
			fmt.Fprintf(w, "%s %d", r.Header.Get("Authorization"), body.Len())
		case "/long":
			_, _ = w.Write([]byte(long)) // chunked, because it exceeds the server's buffer
		case "/deleted":
			w.WriteHeader(http.StatusNoContent)
		case "/last":
			w.Header().Set("Connection", "close")
		case "/endless":
			w.(http.Flusher).Flush()
			<-r.Context().Done()
		default:
			http.NotFound(w, r)
		}
	}))
	t.Cleanup(server.Close)
	s := At(server.Listener.Addr().String())
	s.Token = "secret"
	c, err := Dial(t.Context(), s)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

func TestConn_Do(t *testing.T) {
	c := serve(t)
	for range 2 {
		for _, want := range []struct {
			method, path string
			status       int
			body         string
		}{
			{"POST", "/append", 201, "Bearer secret 5"}, {"GET", "/long", 200, long},
			{"DELETE", "/deleted", 204, ""}, {"GET", "/missing", 404, "404 page not found\n"},
		} {
			got, err := c.Send(want.method, want.path, []byte("12345")[:map[string]int{"POST": 5}[want.method]])
			if err != nil || got.Status != want.status || string(got.Body) != want.body {
				t.Errorf("%s: %v, status %d, %.40q", want.path, err, got.Status, got.Body)
			}
		}
	}
	if _, err := c.Get("/last"); err != nil {
		t.Error(err)
	}
	if _, err := c.Get("/append"); err == nil || err.Error() != "the server closed the connection" {
		t.Errorf("after the last response: %v", err)
	}
}

func TestConn_Stream(t *testing.T) {
	c := serve(t)
	body, err := c.Stream("/long")
	if err != nil {
		t.Fatal(err)
	}
	if got, err := io.ReadAll(body); err != nil || string(got) != long {
		t.Errorf("%d bytes, %v", len(got), err)
	}
	if _, err := serve(t).Stream("/missing"); err == nil {
		t.Error("no error for status 404")
	}
}

func TestConn_EndsWithItsContext(t *testing.T) {
	c := serve(t)
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
	defer cancel()
	c, err := Dial(ctx, c.server)
	if err == nil {
		_, err = c.Get("/endless")
	}
	if !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("got %v", err)
	}
}
