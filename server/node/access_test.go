package node_test

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"cairn/internal/testutil/eventually"
	"cairn/server/node"
	"cairn/server/node/nodetest"
)

// as sends a request with a token, and returns the response's body.
func as(w *nodetest.Node, token, method, path, body string) string {
	w.T.Helper()
	r, err := http.NewRequestWithContext(w.T.Context(), method, w.URL()+path, strings.NewReader(body))
	if err != nil {
		w.T.Fatal(err)
	}
	r.Header.Set("Content-Type", "application/json")
	r.Header.Set("Authorization", "Bearer "+token)
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		w.T.Fatal(err)
	}
	defer resp.Body.Close()
	answer, err := io.ReadAll(resp.Body)
	if err != nil {
		w.T.Fatal(err)
	}
	return string(answer)
}

func textBetween(t *testing.T, text, before, after string) string {
	t.Helper()
	_, text, found := strings.Cut(text, before)
	text, _, ends := strings.Cut(text, after)
	if !found || !ends {
		t.Fatalf("there is no %s", before)
	}
	return text
}

// A token that is restricted to one event type cannot append other types through a follower, by any route. The follower
// authorizes the request before it forwards it.
func TestAccess_TypesThroughAFollower(t *testing.T) {
	// This test is not parallel, because calls over TLS time out when many clusters share a starved process.
	secret := func(o *node.Options) { o.API.Auth, o.Cluster.Secret = true, []byte("a secret for tests alone") }
	leader := nodetest.Start(t, "n1", secret)
	leader.AwaitIdle() // a background task enables authentication
	w := nodetest.Start(t, "n2", secret, leader.Gossip)
	eventually.True(t, "the second node", func() bool { return w.Cluster().Ready() == nil && w.Machine().Access().Required() })
	operator, err := leader.Operator()
	if err != nil {
		t.Fatal(err)
	}
	token := operator.Token(time.Now())
	send := func(method, path, body string) string { return as(w, token, method, path, body) }
	send("PUT", "/v1/groups/desk", `{"match":{"category":"cart"}}`)
	send("POST", "/v1/append", `{"events":[{"stream":"cart-1","type":"CartPaid"},{"stream":"order-1","type":"OrderPlaced","id":"first"}]}`)
	token = textBetween(t, send("POST", "/v1/tokens", `{"name":"shop","read":["order-*"],"append":["order-*:OrderChanged"],"work":["desk"]}`), `"token":"`, `"`)
	delivery := send("POST", "/v1/groups/desk/lease", `{"wait":"30s"}`)
	settles := fmt.Sprintf(`"settles":[{"group":"desk","position":%s,"fence":%s}]`, textBetween(t, delivery, `"position":`, ","), textBetween(t, delivery, `"fence":`, ","))

	version := func(stream string) uint64 {
		v := leader.Machine().View(0)
		defer v.Close()
		n, err := v.Version(stream)
		if err != nil {
			t.Fatal(err)
		}
		return n
	}
	const one = `{"stream":"order-1","type":"TYPE"`
	for i, test := range []struct{ name, path, body string }{
		{"an event", "/v1/append", `{"events":[` + one + `}]}`},
		{"an answer", "/v1/append", `{"events":[` + one + `}],` + settles + `}`},
		{"an import", "/v1/append", `{"events":[` + one + `,"id":"row-1","before_schemas":true}]}`},
		{"what compensates an event", "/v1/append", `{"events":[` + one + `,"compensates":"first"}]}`},
		{"a tool of an agent", "/mcp?append=order-*", `{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{"name":"append_events","arguments":` +
			`{"as":"Ada","looked_at":"1","events":[{"stream":"order-2","type":"TYPE","data":{}}]}}}`},
	} {
		if a := send("POST", test.path, strings.ReplaceAll(test.body, "TYPE", "OrderPaid")); !strings.Contains(a, "append order-*:OrderPaid") {
			t.Errorf("%s of another type: %s", test.name, a)
		}
		a := send("POST", test.path, strings.ReplaceAll(test.body, "TYPE", "OrderChanged"))
		// Leadership may have moved meanwhile, in which case this node applies the event slightly later.
		var n uint64
		eventually.TrueOr(t, func() bool { n = version("order-1") + version("order-2"); return n >= uint64(i)+2 },
			func() string { return fmt.Sprintf("%s of its type: %s; there are %d events", test.name, a, n) })
		if n > uint64(i)+2 {
			t.Errorf("%s of its type: there are %d events", test.name, n)
		}
	}
}
