package httpapi_test

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"cairn/httpapi"
	"cairn/httpapi/apitest"
)

// A web page must not reach the MCP tools through DNS rebinding.
func TestOrigin_Tools(t *testing.T) {
	s := apitest.NewHandler(t, apitest.NewNode(), func(o *httpapi.Options) {
		o.Hosts, o.Origins = []string{"cairn.example.com"}, []string{"https://app.example"}
		o.Agents = func(http.Handler) http.Handler { return http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}) }
	})
	for _, c := range []struct {
		host, origin string
		status       int
	}{
		{"10.0.0.5:7070", "", http.StatusOK}, // not a browser
		{"10.0.0.5:7070", "http://10.0.0.5:7070", http.StatusOK},
		{"[fd00::5]:7070", "http://[fd00::5]:7070", http.StatusOK},
		{"localhost:7070", "http://localhost:7070", http.StatusOK},
		{"cairn.example.com", "https://cairn.example.com", http.StatusOK},
		{"10.0.0.5:7070", "https://app.example", http.StatusOK},
		{"evil.example:7070", "http://evil.example:7070", http.StatusForbidden},
		{"10.0.0.5:7070", "http://evil.example", http.StatusForbidden},
		{"10.0.0.5:7070", "http://10.0.0.6:7070", http.StatusForbidden},
		{"10.0.0.5:7070", "null", http.StatusForbidden},
	} {
		r := httptest.NewRequest("POST", "/mcp", strings.NewReader("{}"))
		r.Host = c.host
		r.Header.Set("Content-Type", "application/json")
		if c.origin != "" {
			r.Header.Set("Origin", c.origin)
		}
		w := httptest.NewRecorder()
		s.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), http.LocalAddrContextKey, &net.TCPAddr{IP: net.IPv4(10, 0, 0, 5), Port: 7070})))
		if w.Code != c.status {
			t.Errorf("Host %q Origin %q: %d %s", c.host, c.origin, w.Code, w.Body)
		}
	}
}
