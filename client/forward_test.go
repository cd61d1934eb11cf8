package client

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"cairn/client/internal/clienttest"
)

// A request is forwarded to a working node with its body and escaped path. A write with an unknown outcome is not resent,
// and no response is fabricated.
func TestForward(t *testing.T) {
	var seen []string
	network := clienttest.RoundTripper(func(r *http.Request) (*http.Response, error) {
		body := ""
		if r.Body != nil {
			b, _ := io.ReadAll(r.Body)
			body = string(b)
		}
		seen = append(seen, strings.TrimSpace(r.URL.Host+" "+r.URL.RequestURI()+" "+r.Header.Get("Authorization")+" "+body))
		if r.URL.Host == "gone" {
			return nil, errors.New("connection refused")
		}
		return &http.Response{StatusCode: 201, Header: http.Header{"Cairn-Node": {"n2"}}, Body: io.NopCloser(strings.NewReader("ok"))}, nil
	})
	c := newClient(t, func(c *Config) { c.Transport, c.Token = network, "secret" }, "gone", "works")
	forward := func(method, target, body string) (w *httptest.ResponseRecorder, ended bool) {
		defer func() { ended = recover() != nil }()
		w = httptest.NewRecorder()
		r := httptest.NewRequest(method, target, strings.NewReader(body))
		r.Header.Set("Authorization", "Bearer of the browser")
		c.Forward(w, r)
		return w, false
	}
	if _, ended := forward("POST", "/v1/append", "{}"); !ended {
		t.Error("a write that may have been made was answered")
	}
	if w, _ := forward("GET", "/v1/streams/a%2Fb/events?limit=1", ""); w.Code != 201 || w.Body.String() != "ok" || w.Header().Get("Cairn-Node") != "n2" {
		t.Errorf("answered %d %s %v", w.Code, w.Body, w.Header())
	}
	if w, _ := forward("POST", "/v1/append", "{}"); w.Code != 201 {
		t.Errorf("answered %d %s", w.Code, w.Body)
	}
	want := []string{
		"gone /v1/append Bearer secret {}",
		"works /v1/streams/a%2Fb/events?limit=1 Bearer secret",
		"works /v1/append Bearer secret {}",
	}
	if strings.Join(seen, "\n") != strings.Join(want, "\n") {
		t.Errorf("got  %s\nwant %s", strings.Join(seen, "\n     "), strings.Join(want, "\n     "))
	}
}
