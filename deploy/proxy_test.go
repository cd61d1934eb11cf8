package deploy

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"cairn/client"
	"cairn/event"
	"cairn/internal/launch"
)

// Each proxy has its own node, which advertises only the proxy's address, so that clients cannot bypass the proxy.
func TestProxies_ClientsWork(t *testing.T) {
	l := newLab(t)
	for _, p := range proxies(t) {
		t.Run(p.name, func(t *testing.T) {
			t.Parallel()
			url := l.url(t, p)
			node, _ := l.startNode(t, "-advertise-http", url)
			l.startProxy(t, p, url, node)
			t.Run("go", func(t *testing.T) { l.testGo(t, url, p.shares) }) // not concurrent, because it counts the node's requests
			var all sync.WaitGroup
			for name, test := range map[string]func(*testing.T){
				"commands":   func(t *testing.T) { l.testCommands(t, url) },
				"formats":    func(t *testing.T) { l.testFormats(t, url) },
				"python":     func(t *testing.T) { output(t, l.command(t, url, "python3", "testdata/client.py")) },
				"typescript": func(t *testing.T) { output(t, l.command(t, url, "node", "testdata/client.mjs")) },
			} {
				all.Go(func() { t.Run(name, test) }) // concurrent, because these tests mostly wait
			}
			all.Wait()
		})
	}
}

// testGo makes so many appends and reads that they share connections if they can. No attempt has a time limit, so one that
// hangs is noticed.
func (l *lab) testGo(t *testing.T, url string, shares bool) {
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	c, err := client.New(client.Config{Nodes: []string{url}, CA: l.ca, AttemptTimeout: time.Hour})
	check(t, err)
	defer c.Close()
	const callers, rounds = 8, 40
	for made := 0; made == 0 || shares && l.singleAppends(t, url)+callers >= made && !t.Failed(); made += callers * rounds {
		var all sync.WaitGroup
		for caller := range callers {
			all.Go(func() {
				stream := fmt.Sprintf("go-%d/%d x", made, caller)
				for version := uint64(1); version <= rounds; version++ {
					_, err := c.Append(ctx, stream, []event.Event{{Type: "Added"}})
					page, readErr := c.ReadStream(ctx, stream, client.ReadOptions{})
					if err != nil || readErr != nil || page.Version != version {
						t.Errorf("after append %d the version is %d: %v, %v", version, page.Version, err, readErr)
						return
					}
				}
			})
		}
		all.Wait()
	}
}

// testFormats compares a streamed binary scan with the same read in NDJSON.
func (l *lab) testFormats(t *testing.T, url string) {
	c, err := client.New(client.Config{Nodes: []string{url}, CA: l.ca, AttemptTimeout: patience})
	check(t, err)
	defer c.Close()
	events := make([]event.Event, 700)
	for i := range events {
		events[i] = event.Event{Type: "Scanned", ContentType: "image/png", Data: bytes.Repeat([]byte{byte(i)}, i)}
	}
	for range 5 {
		_, err := c.Append(t.Context(), "formats", events)
		check(t, err)
	}
	var got []byte
	for e, err := range c.AllOfStream(t.Context(), "formats", client.ReadOptions{}) {
		check(t, err)
		got = append(event.AppendJSON(got, &e), '\n')
	}
	resp, err := l.http.Get(url + "/v1/streams/formats/events?accept=application/x-ndjson")
	check(t, err)
	defer resp.Body.Close()
	want, err := io.ReadAll(resp.Body)
	check(t, err)
	if count := bytes.Count(got, []byte("\n")); count != 5*len(events) || !bytes.Equal(got, want) {
		t.Errorf("the binary scan has %d events in %d bytes of JSON; NDJSON has %d bytes", count, len(got), len(want))
	}
}

// singleAppends returns the number of appends that the node received as separate HTTP requests.
func (l *lab) singleAppends(t *testing.T, url string) (n int) {
	resp, err := l.http.Get(url + "/metrics")
	check(t, err)
	defer resp.Body.Close()
	metrics, err := io.ReadAll(resp.Body)
	check(t, err)
	counts := regexp.MustCompile(`(?m)^cairn_http_requests_total\{method="POST",route="/v1/streams/.* (\d+)$`).FindAllSubmatch(metrics, -1)
	if counts == nil {
		t.Fatal("the metrics have no such requests, but the first ones never share a connection")
	}
	for _, found := range counts {
		count, err := strconv.Atoi(string(found[1]))
		check(t, err)
		n += count
	}
	return n
}

func (l *lab) testCommands(t *testing.T, url string) {
	cairn := func(stdin string, args ...string) string {
		t.Helper()
		cmd := l.command(t, url, l.file("cairn"), append(args, "--timeout", patience.String())...)
		cmd.Stdin = strings.NewReader(stdin)
		return output(t, cmd)
	}
	const lines = 1500 // exceeds both the import's pipeline window and nginx's default body limit
	var file strings.Builder
	for i := range lines {
		fmt.Fprintf(&file, `{"stream":"file-%d","id":"%d","type":"Imported","data":"%s"}`+"\n", i%3, i, strings.Repeat("x", 1500))
	}
	if got := cairn(file.String(), "import", "-o", "json"); !strings.Contains(got, fmt.Sprintf(`"appended":%d,`, lines)) {
		t.Errorf("the import of %d lines says %s", lines, got)
	}
	if got := strings.Count(cairn("", "export", "--prefix", "file-"), "\n"); got != lines {
		t.Errorf("the export has %d lines, want %d", got, lines)
	}
	if got := strings.Count(cairn("", "read", "file-0"), "\n"); got != lines/3 {
		t.Errorf("the stream has %d events, want %d", got, lines/3)
	}

	cairn("", "group", "put", "commands", "--type", "CommandAsked")
	cairn("", "append", "command-1", "--type", "CommandAsked")
	tail := l.command(t, url, l.file("cairn"), "tail", "--category", "command", "--from-start", "--timeout", patience.String())
	events, err := tail.StdoutPipe()
	check(t, err)
	start(t, tail)
	next := bufio.NewScanner(events)
	if !next.Scan() || !strings.Contains(next.Text(), "CommandAsked") {
		t.Fatalf("tail begins with %q", next.Text())
	}
	worker := start(t, l.command(t, url, l.file("cairn"), "work", "commands", "--timeout", patience.String(), "--",
		l.file("cairn"), "append", "command-1", "--type", "Answered", "--settles", "--timeout", patience.String()))
	if !next.Scan() || !strings.Contains(next.Text(), "Answered") {
		t.Fatalf("tail goes on with %q", next.Text())
	}
	launch.Stop(os.Kill, patience, worker)

	backup := filepath.Join(t.TempDir(), "backup")
	cairn("", "backup", backup)
	output(t, l.command(t, url, l.file("cairn"), "check", backup))
}

// The node is killed in the middle of responses that exceed all buffers. No proxy may make a truncated response look complete.
func TestProxies_CutResponseNeverLooksWhole(t *testing.T) {
	l := newLab(t)
	node, running := l.startNode(t)
	c, err := client.New(client.Config{Nodes: []string{node}, AttemptTimeout: patience})
	check(t, err)
	defer c.Close()
	const events = 48
	data := []byte(`"` + strings.Repeat("x", 900_000) + `"`)
	for range events {
		_, err := c.Append(t.Context(), "long", []event.Event{{Type: "Added", Data: data}})
		check(t, err)
	}
	bodies := map[string]io.Reader{}
	for _, p := range proxies(t) {
		url := l.url(t, p)
		l.startProxy(t, p, url, node)
		req, err := http.NewRequest(http.MethodGet, url+"/v1/streams/long/events", nil)
		check(t, err)
		req.Header.Set("Accept", "application/x-ndjson")
		via := l.http
		if strings.Contains(p.config, "alpn h2,") { // over HTTP/2, HAProxy 2.6 hides the truncation from clients such as curl; see README.md
			via = l.http1
		}
		resp, err := via.Do(req)
		check(t, err)
		defer resp.Body.Close()
		if resp.StatusCode != http.StatusOK {
			t.Fatalf("%s: %s", p.name, resp.Status)
		}
		bodies[p.name] = resp.Body
	}
	launch.Stop(os.Kill, patience, running)
	for name, body := range bodies {
		if got, err := io.ReadAll(body); err == nil {
			t.Errorf("%s: the response looks whole, with %d of %d lines", name, bytes.Count(got, []byte("\n")), events)
		}
	}
}

// Go reads HTTP_PROXY once per process, so this test runs the real binary. The node's host name is only passed to the proxy, and
// never resolved.
func TestProxies_ErrorNamesHTTPProxy(t *testing.T) {
	l := newLab(t)
	refusing := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { http.Error(w, "denied", http.StatusForbidden) }))
	defer refusing.Close()
	cmd := l.command(t, "http://node.invalid:7070", l.file("cairn"), "read", "a", "--timeout", "2s")
	cmd.Env = append(cmd.Env, "HTTP_PROXY="+refusing.URL, "NO_PROXY=", "no_proxy=")
	out, err := cmd.CombinedOutput()
	last := out[bytes.LastIndex(out, []byte("cairn: "))+1:]
	if want := "through the proxy " + refusing.Listener.Addr().String() + " (named by HTTP_PROXY"; err == nil || !bytes.Contains(last, []byte(want)) {
		t.Errorf("got %v: %s", err, out)
	}
}
