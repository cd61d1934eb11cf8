package httpapi_test

import (
	"bufio"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"

	"cairn/client/api"
	"cairn/event"
	"cairn/httpapi"
	"cairn/httpapi/apitest"
	"cairn/httpapi/request"
	"cairn/internal/testutil/eventually"
)

// fairLimit is a limit whose reserve has room for two requests or connections of a second token.
const fairLimit = 18

// serveTeamsInBubble is like serveTeams for a synctest bubble.
func serveTeamsInBubble(t *testing.T, change func(*httpapi.Options)) *teams {
	return withTeams(t, apitest.ServeInBubble(t, apitest.NewNode(), change))
}

// rawGet returns the text of a GET request.
func rawGet(path, who string) string {
	return "GET " + path + " HTTP/1.1\r\nHost: localhost\r\n" + who + "\r\n\r\n"
}

// rawUpload returns the header of an append to billing-1 whose body has the given size.
func rawUpload(who string, size int) string {
	return fmt.Sprintf("POST /v1/streams/billing-1/events HTTP/1.1\r\nHost: localhost\r\n%s\r\n%s\r\nContent-Length: %d\r\n\r\n", who, apitest.IsJSON, size)
}

// expectRaw reads a response from c and checks its status. It reports whether the server has announced that it closes c.
func expectRaw(t *testing.T, c net.Conn, want int) (closes bool) {
	t.Helper()
	resp, err := http.ReadResponse(bufio.NewReader(c), nil)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != want {
		t.Fatalf("response = %d %s, %v, want status %d", resp.StatusCode, body, err, want)
	}
	return resp.Close
}

func sendRaw(t *testing.T, c net.Conn, text string) {
	t.Helper()
	if _, err := io.WriteString(c, text); err != nil {
		t.Fatal(err)
	}
}

// One token's slow uploads can take all request slots. Other tokens are still served, and every upload completes.
func TestTeams_ShareOfRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ts := serveTeamsInBubble(t, func(o *httpapi.Options) { o.MaxRequests = fairLimit })
		const body = `{"type":"T"}`
		var uploads []net.Conn
		for range fairLimit {
			uploads = append(uploads, dial(ts.Server, rawUpload(ts.billing, len(body))))
		}
		synctest.Wait()
		rejected := ts.as(ts.billing, "POST /v1/streams/billing-1/events", body)
		rejected.CheckProblem(t, 503, api.CodeOverloaded, "billing")
		rejected.CheckHeader(t, "Retry-After", "1")
		ts.must(ts.shop, "POST /v1/streams/shop-1/events", body)
		ts.must(ts.admin, "GET /v1/cluster", "")

		for _, c := range uploads {
			sendRaw(t, c, body)
			expectRaw(t, c, 201)
		}
		ts.must(ts.billing, "POST /v1/streams/billing-1/events", body)
	})
}

// The streams of one HTTP/2 connection count as separate requests.
func TestTeams_ShareOfHTTP2Requests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ts := serveTeamsInBubble(t, func(o *httpapi.Options) { o.MaxRequests = fairLimit })
		commit := make(chan struct{})
		ts.Store.Hook = func(_ context.Context, a *event.Append) error {
			if a.Events[0].Stream == "billing-1" {
				<-commit
			}
			return nil
		}
		const sent = 3 * fairLimit
		statuses := make(chan int, sent)
		for range sent {
			go func() {
				statuses <- statusOf(t, ts.HTTP2, "POST", ts.URL+"/v1/streams/billing-1/events", ts.billing, `{"type":"T"}`)
			}()
			synctest.Wait()
		}
		ts.must(ts.shop, "POST /v1/streams/shop-1/events", `{"type":"T"}`)
		close(commit)
		counts := map[int]int{}
		for range sent {
			counts[<-statuses]++
		}
		if counts[201] != fairLimit || counts[503] != sent-fairLimit {
			t.Errorf("responses by status = %v, want %d accepted and the rest overloaded", counts, fairLimit)
		}
	})
}

// statusOf sends a request with c, reads the response and returns its status.
func statusOf(t *testing.T, c *http.Client, method, url, who, body string) int {
	req, err := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(body))
	if err != nil {
		t.Error(err)
		return 0
	}
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("Authorization", strings.TrimPrefix(who, "Authorization: "))
	resp, err := c.Do(req)
	if err != nil {
		t.Error(err)
		return 0
	}
	defer resp.Body.Close()
	if _, err := io.Copy(io.Discard, resp.Body); err != nil {
		t.Error(err)
	}
	return resp.StatusCode
}

func TestTeams_ShareOfConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ts := serveTeamsInBubble(t, func(o *httpapi.Options) { o.MaxConnections = fairLimit })
		billing, shop := rawGet("/v1/groups", ts.billing), rawGet("/v1/groups", ts.shop)
		var idle []net.Conn
		for range fairLimit {
			c := dial(ts.Server, billing)
			expectRaw(t, c, 200)
			idle = append(idle, c)
		}
		// Rejected connections do not fill the reserve, even if their clients neither close them nor send the announced body.
		for range 3 {
			for _, text := range []string{billing, rawUpload(ts.billing, 100)} {
				if !expectRaw(t, dial(ts.Server, text), 503) {
					t.Error("a rejected connection stays open")
				}
			}
		}
		other := dial(ts.Server, shop)
		if expectRaw(t, other, 200) {
			t.Error("the other token cannot keep its connection")
		}
		other.Close()

		// A connection counts for the token that used it last, as behind a proxy, and until it is closed.
		sendRaw(t, idle[0], shop)
		expectRaw(t, idle[0], 200)
		idle[0].Close()
		idle[1].Close()
		synctest.Wait()
		for range 2 {
			expectRaw(t, dial(ts.Server, billing), 200)
		}
		expectRaw(t, dial(ts.Server, billing), 503)
	})
}

// Idle connections that were used only for probes or for paths without a route leave room for tokens.
func TestTeams_ShareOfAnonymousConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ts := serveTeamsInBubble(t, func(o *httpapi.Options) { o.MaxConnections = fairLimit })
		for range fairLimit {
			expectRaw(t, dial(ts.Server, rawGet("/nowhere", ts.billing)), 404)
		}
		for range 3 {
			if !expectRaw(t, dial(ts.Server, rawGet("/healthz", "Accept: */*")), 200) {
				t.Error("a probe beyond the share keeps its connection")
			}
		}
		expectRaw(t, dial(ts.Server, rawGet("/docs", "Accept: */*")), 503)
		expectRaw(t, dial(ts.Server, rawGet("/v1/groups", ts.shop)), 200)
	})
}

func TestTeams_ShareOfTLSConnections(t *testing.T) {
	lender := httptest.NewTLSServer(http.NotFoundHandler())
	defer lender.Close()
	ts := serveTeams(t, func(o *httpapi.Options) {
		o.TLS = &tls.Config{Certificates: lender.TLS.Certificates}
		o.MaxConnections = fairLimit
	})
	overNewConnection := func(who string) int {
		transport := lender.Client().Transport.(*http.Transport).Clone()
		transport.ForceAttemptHTTP2 = true
		t.Cleanup(transport.CloseIdleConnections)
		return statusOf(t, &http.Client{Transport: transport, Timeout: eventually.Limit}, "GET", strings.Replace(ts.URL, "http:", "https:", 1)+"/v1/groups", who, "")
	}
	for i := range fairLimit + 3 { // more rejections than the reserve has places
		want := 200
		if i >= fairLimit {
			want = 503
		}
		if got := overNewConnection(ts.billing); got != want {
			t.Fatalf("status on connection %d = %d, want %d", i+1, got, want)
		}
	}
	if got := overNewConnection(ts.shop); got != 200 {
		t.Errorf("status for the other token = %d, want 200", got)
	}
}

func TestTeams_ShareOfMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ts := serveTeamsInBubble(t, func(o *httpapi.Options) { o.MaxHeldBytes = 4 * request.MaxBody })
		const size = request.MaxBody - 1000 // its buffer takes a third of the budget
		for range 3 {
			dial(ts.Server, rawUpload(ts.billing, size)+strings.Repeat(" ", size-1))
		}
		synctest.Wait()
		large := `{"type":"T","data":"` + strings.Repeat("x", 100<<10) + `"}`
		ts.as(ts.billing, "POST /v1/streams/billing-1/events", large).Check(t, 503, "overloaded")
		ts.must(ts.shop, "POST /v1/streams/shop-1/events", large)
		ts.must(ts.shop, "GET /v1/streams/shop-1/events", "")
	})
}
