package e2e

import (
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"cairn/client"
	"cairn/client/internal/clienttest"
	"cairn/event"
)

func TestErrorsNameTheProxy(t *testing.T) {
	f := newNode(t)
	for about, address := range map[string]string{
		"it is down": deadNode(t),
		"it refuses": clienttest.Serve(t, func(w http.ResponseWriter, _ *http.Request) { http.Error(w, "denied", http.StatusForbidden) }),
	} {
		host := strings.TrimPrefix(address, "http://")
		via := &http.Transport{Proxy: http.ProxyURL(&url.URL{Scheme: "http", Host: host, User: url.UserPassword("ann", "secret")})}
		c := newClient(t, func(c *client.Config) { c.Transport, c.Streaming, c.RetryFor = via, via, -1 }, f.URL)
		files, err := c.Files(f.URL)
		if err != nil {
			t.Fatal(err)
		}
		_, read := c.Head(clienttest.Context(t), "a")
		_, appended := c.Append(clienttest.Context(t), "a", []event.Event{{Type: "T"}})
		_, file := files.Segment(clienttest.Context(t), "a", 0, 1)
		for _, err := range []error{read, appended, file} {
			if text := fmt.Sprint(err); !strings.Contains(text, "through the proxy "+host+": ") || strings.Contains(text, "secret") {
				t.Errorf("%s: got %v", about, err)
			}
		}
	}
}
