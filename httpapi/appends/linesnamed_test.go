package appends_test

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"cairn/event"
	"cairn/httpapi/apitest"
	"cairn/httpapi/appends"
	"cairn/httpapi/request"
)

// named returns an append line with a request ID.
func named(request, stream string) string {
	return `{"request":` + request + `,` + apitest.One(stream)[1:]
}

// An NDJSON append with a request ID gets its response as soon as it has an outcome, even if earlier appends to its stream are
// pending.
func TestNamedLines_SlowLineBlocksNoOther(t *testing.T) {
	testSlowOnesHoldUpNobody(t, "/v1/append?on_error=continue")
}

func TestNamedLines_SlowLineBlocksNoOtherOverHTTP1(t *testing.T) {
	testSlowOnesHoldUpNobody(t, "/v1/append?on_error=continue&duplex=true")
}

func testSlowOnesHoldUpNobody(t *testing.T, path string) {
	store := apitest.NewNode()
	leave := make(chan struct{})
	store.Hook = func(ctx context.Context, a *event.Append) error {
		if len(a.Conditions) > 0 {
			<-leave
		}
		return nil
	}
	ts := apitest.Serve(t, store)
	d := ts.Duplex(path)
	d.Send(strings.Replace(named(`"slow"`, "a"), `}]`, `}],"conditions":[{"query":{"items":[{"types":["Q"]}]}}]`, 1))
	for i := range 500 {
		d.Send(named(fmt.Sprint(i), "a"))
		d.Expect(fmt.Sprintf(`"request":%d,`, i), `"status":201,`, `"versions":{"a":`)
	}
	close(leave)
	d.Expect(`{"request":"slow",`, `"status":201,`)
	d.In.Close()
	if d.Answers.Scan() || d.Answers.Err() != nil {
		t.Errorf("more came: %q %v", d.Answers.Text(), d.Answers.Err())
	}
}

// NDJSON appends that arrive together are proposed together. Each gets exactly one response, whether or not it is valid.
func TestNamedLines_Batched(t *testing.T) {
	store := apitest.NewNode()
	ts := apitest.Serve(t, store)
	d := ts.Duplex("/v1/append?on_error=continue")
	const lines = 3 * appends.MaxNamed
	go func() {
		var body strings.Builder
		for i := range lines {
			switch i % 10 {
			case 7:
				fmt.Fprintf(&body, `{"events":[{"stream":"a"}],"request":%d}`, i) // has no type
			case 8:
				fmt.Fprintf(&body, `{"events":[{"stream":"a","type":"T"}],"conditions":[{"stream":"a","version":99999}],"request":%d}`, i)
			default:
				body.WriteString(named(fmt.Sprint(i), fmt.Sprint("s-", i%3)))
			}
			body.WriteByte('\n')
		}
		d.Send(body.String())
		d.In.Close()
	}()
	seen := make(map[int]bool)
	for range lines {
		var request, status int
		answer := d.Answer()
		_, err := fmt.Sscanf(answer[strings.Index(answer, `"request":`):], `"request":%d`, &request)
		if err == nil {
			_, err = fmt.Sscanf(answer[strings.Index(answer, `"status":`):], `"status":%d`, &status)
		}
		want := map[int]int{7: 400, 8: 409}[request%10]
		if want == 0 {
			want = 201
		}
		if says := strings.Contains(answer, `,"position":`); err != nil || seen[request] || status != want || says != (want == 409) {
			t.Fatalf("%v, seen before %t: %s", err, seen[request], answer)
		}
		seen[request] = true
	}
	if store.Together < 2 {
		t.Error("no two lines were proposed together")
	}
}

// In the ordered modes, a request ID is echoed, but does not allow responses out of order.
func TestNamedLines_InOrder(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	body := named(`7`, "a") + "\n" + named(`"x\n\u00e9"`, "a") + "\n" + apitest.One("a")
	for _, target := range []string{"/v1/append", "/v1/append?on_error=continue", "/v1/append?on_error=continue&ordered=true"} {
		got := strings.Split(strings.TrimSpace(ts.Do("POST", target, body, apitest.IsLines).Body), "\n")
		if len(got) != 3 || !strings.HasPrefix(got[0], `{"request":7,"status":201,`) || !strings.HasPrefix(got[1], `{"request":"x\n\u00e9","status":201,`) || !strings.HasPrefix(got[2], `{"status":201,`) {
			t.Errorf("%s: %q", target, got)
		}
	}
}

func TestNamedLines_InvalidRequestID(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	for request, want := range map[string]string{
		`{}`: "request: must be", `null`: "request: must be", `1.5`: "request: must be", `-1`: "request: must be", `01`: "request: must be", `"\x"`: "request: must be",
		`"` + strings.Repeat("x", request.MaxRequest) + `"`: `"limit":64,"actual":66`,
		`1,"request":1`: `{"request":1,"type":"urn:cairn:error:invalid-event"`,
	} {
		a := ts.Do("POST", "/v1/append?on_error=continue", named(request, "a"), apitest.IsLines)
		if !strings.Contains(a.Body, want) {
			t.Errorf("%s: %s", request, a.Body)
		}
	}
	broken := `{"request":3,"events":[{"stream":"a","type":"T","data":{}],"request":4}`
	if a := ts.Do("POST", "/v1/append?on_error=continue", broken, apitest.IsLines); !strings.HasPrefix(a.Body, `{"request":3,"type":`) {
		t.Errorf("the request of a line that isn't JSON further on: %s", a.Body)
	}
	ts.Post("/v1/append", named("1", "a")).Check(t, 400, "not a known member")
}

// A response reports a leader change, so that the client can reconnect.
func TestNamedLines_ReportNewLeader(t *testing.T) {
	store := apitest.NewNode()
	ts := apitest.Serve(t, store)
	d := ts.Duplex("/v1/append?on_error=continue")
	for i, leader := range []string{"http://leader:7070", "http://other:7070", "http://other:7070"} {
		store.Set(func() { store.LeaderURL = leader })
		d.Send(named("1", "a"))
		if got := d.Answer(); strings.Contains(got, `"leader":"http://other:7070"`) != (i == 1) || strings.Contains(got, "leader:7070") {
			t.Errorf("answer %d: %s", i, got)
		}
	}
}

// An idempotency key works in an NDJSON line as in a separate request. It generates missing event IDs, and distinguishes a retry
// from another client's append with the same IDs.
func TestLines_IdempotencyKey(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	line := func(key, id string) string {
		return `{"idempotency_key":` + key + `,"events":[{"stream":"a","type":"T"` + id + `}],"conditions":[{"stream":"a","exists":false}]}`
	}
	for _, test := range []struct{ line, want string }{
		{line(`"k"`, `,"id":"invoice-7"`), `{"status":201,`},
		{line(`"k"`, `,"id":"invoice-7"`), `"duplicate":true`},
		{line(`"other"`, `,"id":"invoice-7"`), "condition-failed"},
		{strings.Replace(line(`"\"k\""`, ""), "false", "true", 1), `{"status":201,`},
		{line(`""`, ""), "idempotency_key: must not be empty"},
		{line(`7`, ""), "idempotency_key: must be a string"},
		{line(`"a","idempotency_key":"b"`, ""), "idempotency_key: appears twice"},
		{line(`"`+strings.Repeat("k", request.MaxIdempotencyKey+1)+`"`, ""), `"limit":240,"actual":241`},
	} {
		if a := ts.Do("POST", "/v1/append", test.line, apitest.IsLines); !strings.Contains(a.Body, test.want) {
			t.Errorf("%s: %s, want %s", test.line, a.Body, test.want)
		}
	}
	ts.Get("/v1/streams/a/ids/k%2F0").Check(t, 200)
	ts.Post("/v1/append", `{"events":[{"stream":"a","type":"T","id":"invoice-7"}],"conditions":[{"stream":"a","exists":false}]}`, "Idempotency-Key: k").Check(t, 200)
}
