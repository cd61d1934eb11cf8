package proxy

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
)

// start returns the address of a proxy for a node that echoes each body, and names itself as the leader.
func start(t *testing.T, filter Filter) string {
	t.Helper()
	node := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Cairn-Leader", "http://"+r.Host)
		if r.Method == http.MethodGet {
			fmt.Fprint(w, "http://"+r.Host)
		}
		_, _ = io.Copy(w, r.Body) // the tests compare the response
	}))
	node.Config.Protocols = new(http.Protocols)
	node.Config.Protocols.SetUnencryptedHTTP2(true)
	node.Start()
	t.Cleanup(node.Close)
	p, err := Start([]string{node.URL}, filter)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(p.Close)
	return p.URLs[0]
}

func TestProxy_ReplacesNodeAddresses(t *testing.T) {
	url := start(t, func(ctx context.Context, r *Request) (*Response, error) { return r.Send(ctx) })
	response, err := http.Get(url)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if leader := response.Header.Get("Cairn-Leader"); err != nil || leader != url || string(body) != url {
		t.Errorf("got leader %s, body %s and error %v, want %s twice", leader, body, err, url)
	}
}

func TestProxy_DeliversLineAfterConnectionBreaks(t *testing.T) {
	const first, second = `{"request":1}` + "\n", `{"request":2}` + "\n"
	held := make(chan *Request)
	url := start(t, func(ctx context.Context, r *Request) (*Response, error) {
		if string(r.Body) == first {
			held <- r
			return nil, errors.New("delayed")
		}
		return r.Send(ctx)
	})
	open, end := io.Pipe()
	defer end.Close()
	response, err := http.Post(url, "application/x-ndjson", io.MultiReader(bytes.NewBufferString(first+second), open))
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	lines := bufio.NewReader(response.Body)
	if got, err := lines.ReadString('\n'); got != second {
		t.Errorf("got %q and %v, want the response to the second line", got, err)
	}
	delayed := <-held
	if got, err := lines.ReadString('\n'); err == nil || errors.Is(err, io.EOF) {
		t.Errorf("got %q and %v, want a broken connection", got, err)
	}
	if late, err := delayed.Send(t.Context()); err != nil || string(late.Body) != first {
		t.Errorf("got %v and %v, want the response to the first line", late, err)
	}
}
