package main

import (
	"bufio"
	"context"
	"io"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"cairn/event"
	"cairn/httpapi/memserver"
)

// The printed URL gives the browser the UI and the API with the user's token. Requests without its secret path, with another
// host name, or from another origin are rejected.
func TestUI(t *testing.T) {
	t.Parallel()
	s := memserver.New(t, nil)
	var shown string
	s.Replace("GET /v1/whoami", func(w http.ResponseWriter, r *http.Request) {
		shown = r.Header.Get("Authorization")
		if r.Header.Get("Origin") != "" {
			t.Error("the node gets the origin of the door")
		}
		_, _ = io.WriteString(w, "{}")
	})
	ctx, cancel := context.WithCancel(t.Context())
	out, in := io.Pipe()
	ended := make(chan error, 1)
	go func() {
		ended <- run(ctx, []string{"ui", "--no-browser", "--node", s.URL, "--token", "cairn_7_abc"}, strings.NewReader(""), in, io.Discard)
	}()
	line, err := bufio.NewReader(out).ReadString('\n')
	if err != nil {
		t.Fatal(err)
	}
	address, err := url.Parse(strings.TrimSpace(line))
	if err != nil {
		t.Fatal(err)
	}
	get := func(path string, change func(*http.Request)) (int, string) {
		t.Helper()
		req, err := http.NewRequestWithContext(t.Context(), "GET", "http://"+address.Host+path, nil)
		if err != nil {
			t.Fatal(err)
		}
		if change != nil {
			change(req)
		}
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		body, err := io.ReadAll(resp.Body)
		if err != nil {
			t.Fatal(err)
		}
		return resp.StatusCode, string(body)
	}
	whoami := strings.Replace(address.Path, "/ui/", "/v1/whoami", 1)
	if status, body := get(address.Path, nil); status != 200 || !strings.Contains(body, "<main") {
		t.Errorf("the page: %d %s", status, body)
	}
	own := func(r *http.Request) { r.Header.Set("Origin", "http://"+address.Host) }
	if status, body := get(whoami, own); status != 200 || shown != "Bearer cairn_7_abc" {
		t.Errorf("the API: %d %s with %q", status, body, shown)
	}
	shown = ""
	for name, c := range map[string]struct {
		path   string
		change func(*http.Request)
	}{
		"without the path":     {"/v1/whoami", nil},
		"with another path":    {"/" + strings.Repeat("A", strings.Index(whoami[1:], "/")) + "/v1/whoami", nil},
		"SQL without the path": {"/sql", func(r *http.Request) { r.Method = "POST" }},
		"with a part of it":    {whoami[:8], nil},
		"with a name":          {whoami, func(r *http.Request) { r.Host = "cairn.example:" + address.Port() }},
		"from another origin":  {whoami, func(r *http.Request) { r.Header.Set("Origin", "http://localhost:1") }},
		"from a hidden origin": {whoami, func(r *http.Request) { r.Header.Set("Origin", "null") }},
	} {
		if status, body := get(c.path, c.change); status != http.StatusForbidden || shown != "" {
			t.Errorf("%s: %d %s with %q", name, status, body, shown)
		}
	}
	cancel()
	if err := <-ended; err != nil {
		t.Error(err)
	}
}

func TestUI_SQL(t *testing.T) {
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	t.Setenv("HOME", t.TempDir())
	n := newTestNode(t)
	n.Add(event.Event{Stream: "order-1", Type: "Placed", Data: []byte(`{"total":0.1}`)})
	ctx, cancel := context.WithCancel(t.Context())
	out, in := io.Pipe()
	ended := make(chan error, 1)
	go func() {
		ended <- run(ctx, []string{"ui", "--no-browser", "--node", n.URL}, strings.NewReader(""), in, io.Discard)
		in.Close()
	}()
	line, err := bufio.NewReader(out).ReadString('\n')
	if err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct {
		query  string
		status int
		want   string
	}{
		{"select stream, null a, 1 a from events where category = 'order';", 200, `{"columns":["stream","a","a_2"],"rows":[["order-1",null,1]],"more":false,`},
		{"with recursive n(i) as (select 1 union all select i + 1 from n) select i from n", 200, `,[50000]],"more":true,`},
		{"select 9007199254740993, 1.0/3", 200, `[[9007199254740993,0.333333333333333]],"more":false,"warnings":["numbers are rounded to 15 digits`},
		{"select 7/2", 200, `[[3]],"more":false,"warnings":["the division in`},
		{"select * from nothing_here", 400, "nothing_here"},
		{" ;", 400, "the query is empty"},
	} {
		resp, err := http.Post(strings.TrimSuffix(line, "ui/\n")+"sql", "text/plain", strings.NewReader(test.query))
		if err != nil {
			t.Fatal(err)
		}
		body, err := io.ReadAll(resp.Body)
		resp.Body.Close()
		if err != nil || resp.StatusCode != test.status || !strings.Contains(string(body), test.want) {
			t.Errorf("%s: status %d, %.300s, %v", test.query, resp.StatusCode, body, err)
		}
	}
	cancel()
	if err := <-ended; err != nil {
		t.Error(err)
	}
}
