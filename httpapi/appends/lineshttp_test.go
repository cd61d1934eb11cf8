package appends_test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"cairn/cluster"
	"cairn/event"
	"cairn/httpapi"
	"cairn/httpapi/apitest"
	"cairn/httpapi/appends"
	"cairn/httpapi/request"
	"cairn/internal/testutil/eventually"
)

// Responses arrive while the request body is still being sent.
func TestNDJSON_FullDuplex(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	for _, path := range []string{"/v1/append", "/v1/append?on_error=continue", "/v1/append?duplex=true", "/v1/append?on_error=continue&duplex=true"} {
		d := ts.Duplex(path)
		for range 3 {
			d.Send(apitest.One("a"))
			d.Expect(`{"status":201,"first_position":`, `"versions":{"a":`, `"duplicate":false}`)
		}
		d.Send(apitest.One("a"), "", "  ", apitest.One("b"))
		d.Expect(`"versions":{"a":`)
		d.Expect(`"versions":{"b":`)
		if _, err := io.WriteString(d.In, apitest.One("last without a line end")); err != nil {
			t.Fatal(err)
		}
		d.In.Close()
		d.Expect(`"versions":{"last without a line end":`)
		if d.Answers.Scan() || d.Answers.Err() != nil {
			t.Errorf("more came: %q %v", d.Answers.Text(), d.Answers.Err())
		}
	}
}

func TestNDJSON_StopsAtAFailure(t *testing.T) {
	store := apitest.NewNode()
	ts := apitest.Serve(t, store)
	lines := []string{
		apitest.One("a"),
		`{"events":[{"stream":"a","type":"T"}],"conditions":[{"stream":"a","version":5}]}`,
		apitest.One("a"),
		`nonsense`,
	}
	check := func(answers []string) {
		t.Helper()
		for i, want := range []string{`{"status":201,`, `"urn:cairn:error:condition-failed","title":"An append condition failed","status":409`,
			`"urn:cairn:error:not-attempted"`, `"urn:cairn:error:not-attempted"`} {
			if i >= len(answers) || !strings.Contains(answers[i], want) {
				t.Fatalf("answer %d lacks %s: %q", i, want, answers)
			}
		}
	}
	a := ts.Do("POST", "/v1/append", strings.Join(lines, "\n"), apitest.IsLines)
	a.Check(t, 200)
	a.CheckHeader(t, "Content-Type", "application/x-ndjson", "Cairn-Position", "2", "Cairn-Log", apitest.LogID)
	check(strings.Split(strings.TrimSpace(a.Body), "\n"))
	d := ts.Duplex("/v1/append")
	lines[1] = strings.Replace(lines[1], "5", "9", 1)
	d.Send(lines...)
	check([]string{d.Answer(), d.Answer(), d.Answer(), d.Answer()})
	if got := store.Count(); got != 3 {
		t.Errorf("%d events were written", got-1)
	}
}

func TestNDJSON_ContinuesAfterAFailure(t *testing.T) {
	store := apitest.NewNode()
	ts := apitest.Serve(t, store)
	body := strings.Join([]string{
		apitest.One("a"), `{"events":[]}`, `{"events":[{"stream":"a","type":"T"}],"conditions":[{"stream":"a","exists":false}]}`,
		`{"events":[{"stream":"a","type":"` + strings.Repeat("x", request.MaxBody) + `"}]}`, apitest.One("$log"), "x", apitest.One("a"),
	}, "\n")
	want := []string{`{"status":201,`, `"status":400`, `"status":409`, `"status":413`, `"status":400`, `"status":400`, `{"status":201,`}
	for _, send := range []func() []string{
		func() []string {
			return strings.Split(strings.TrimSpace(ts.Do("POST", "/v1/append?on_error=continue", body, apitest.IsLines).Body), "\n")
		},
		func() []string {
			d := ts.Duplex("/v1/append?on_error=continue")
			go func() { _, _ = io.WriteString(d.In, body); d.In.Close() }()
			var got []string
			for d.Answers.Scan() {
				got = append(got, d.Answers.Text())
			}
			return got
		},
	} {
		before := store.Count()
		got := send()
		if len(got) != len(want) {
			t.Fatalf("%d answers: %q", len(got), got)
		}
		for i := range want {
			if !strings.Contains(got[i], want[i]) {
				t.Errorf("answer %d lacks %s: %s", i, want[i], got[i])
			}
		}
		if n := store.Count() - before; n != 2 {
			t.Errorf("%d events were written", n)
		}
	}
}

// In ordered or stop-on-error mode, the appends (lines) of an NDJSON request are batched but applied in request order across all
// streams. Older cluster versions batch only the lines of one stream.
func TestNDJSON_Ordered(t *testing.T) { synctest.Test(t, testNDJSONOrdered) }

func testNDJSONOrdered(t *testing.T) {
	const lines, refused = 400, 250
	var body strings.Builder
	for i := range lines {
		id := i
		if i == refused {
			id = 0 // reuses another event's ID
		}
		fmt.Fprintf(&body, `{"events":[{"stream":"s%d","type":"T","id":"%d","data":%d}]}`+"\n", i/20%7*min(1, id), id, i)
	}
	for _, unlinked := range []bool{false, true} {
		for _, params := range []string{"?ordered=true&on_error=continue", "?ordered=true", ""} {
			store := apitest.NewNode()
			store.Unlinked = unlinked
			store.Hook = func(context.Context, *event.Append) error {
				time.Sleep(10 * time.Microsecond) // lets more lines queue up
				return nil
			}
			before := store.Count()
			got := strings.Split(strings.TrimSpace(apitest.ServeInBubble(t, store).Do("POST", "/v1/append"+params, body.String(), apitest.IsLines).Body), "\n")
			if len(got) != lines {
				t.Fatalf("%s: %d answers for %d lines", params, len(got), lines)
			}
			next := before
			for i, answer := range got {
				next++
				want := fmt.Sprintf(`{"status":201,"first_position":%d,`, next)
				switch {
				case i == refused:
					next--
					want = "urn:cairn:error:id-reused"
				case i > refused && !strings.Contains(params, "continue"):
					next--
					want = "urn:cairn:error:not-attempted"
				}
				if !strings.Contains(answer, want) {
					t.Fatalf("%s: line %d lacks %s: %s", params, i, want, answer)
				}
			}
			if together := store.Together > 1; store.Count() != next || together == (unlinked && !strings.Contains(params, "continue")) {
				t.Errorf("%s: %d events, want %d; %d lines were proposed together", params, store.Count(), next, store.Together)
			}
		}
	}
}

// In ordered mode, once an append of an NDJSON request is neither accepted nor rejected, no later append to any stream is stored.
func TestNDJSON_OrderedAfterAnUndecidedLine(t *testing.T) {
	store := apitest.NewNode()
	store.Hook = func(_ context.Context, a *event.Append) error {
		if a.Events[0].Stream == "a" {
			return cluster.ErrNoLeader
		}
		return nil
	}
	ts := apitest.Serve(t, store)
	before := store.Count()
	got := strings.Split(strings.TrimSpace(ts.Do("POST", "/v1/append?ordered=true&on_error=continue", apitest.One("b")+"\n"+apitest.One("a")+strings.Repeat("\n"+apitest.One("b"), 300), apitest.IsLines).Body), "\n")
	written := store.Count() - before
	if len(got) != 302 || written > 1 || strings.Count(strings.Join(got[written:], "\n"), `"status":201`) > 0 || !strings.Contains(got[301], "not-attempted") {
		t.Errorf("%d lines written, answered %.300q", written, got)
	}
}

// The client may retry an append that was neither accepted nor rejected, so later appends to its stream in the same NDJSON
// request must not overtake it. Other streams continue.
func TestNDJSON_NothingOvertakesAnUndecidedLine(t *testing.T) {
	for _, undecided := range []error{cluster.ErrNoLeader, cluster.ErrOverloaded, apitest.ErrUnknown} {
		store := apitest.NewNode()
		first := true
		store.Set(func() {
			store.Hook = func(_ context.Context, a *event.Append) error {
				if a.Events[0].Stream == "a" && first {
					first = false
					return undecided
				}
				return nil
			}
		})
		ts := apitest.Serve(t, store)
		body := strings.Join([]string{apitest.One("a"), apitest.One("b"), apitest.One("a"), apitest.One("a"), apitest.One("b")}, "\n")
		got := strings.Split(strings.TrimSpace(ts.Do("POST", "/v1/append?on_error=continue", body, apitest.IsLines).Body), "\n")
		// An append that was batched into the same Raft proposal as the first one fails with it.
		want := []string{`"status":50`, `{"status":201,`, `"status":(50|42)`, `"status":(50|42)`, `{"status":201,`}
		if len(got) != len(want) {
			t.Fatalf("%d answers: %q", len(got), got)
		}
		for i := range want {
			if !regexp.MustCompile(want[i]).MatchString(got[i]) {
				t.Errorf("%v: answer %d lacks %s: %s", undecided, i, want[i], got[i])
			}
		}
	}
}

// A long NDJSON request discards its state for old appends, but must remember those that were neither accepted nor rejected.
func TestNDJSON_RemembersUndecidedLines(t *testing.T) {
	store := apitest.NewNode()
	store.Set(func() {
		store.Hook = func(_ context.Context, a *event.Append) error {
			if a.Events[0].Stream == "a" {
				return cluster.ErrNoLeader
			}
			return nil
		}
	})
	ts := apitest.Serve(t, store)
	lines := []string{apitest.One("a")}
	for i := range 4 * appends.WindowLines {
		lines = append(lines, apitest.One(fmt.Sprint("b-", i)))
	}
	lines = append(lines, apitest.One("a"))
	body := strings.Join(lines, "\n")
	got := strings.Split(strings.TrimSpace(ts.Do("POST", "/v1/append?on_error=continue", body, apitest.IsLines).Body), "\n")
	if len(got) != len(lines) {
		t.Fatalf("%d answers for %d lines", len(got), len(lines))
	}
	if last := got[len(got)-1]; !strings.Contains(last, `"status":424`) {
		t.Errorf("after a line of its stream that was not decided: %s", last)
	}
}

// The appends of an NDJSON request run concurrently, but those to one stream and those with a query condition are applied in
// request order.
func TestNDJSON_PipelineKeepsOrder(t *testing.T) { synctest.Test(t, testNDJSONPipelineKeepsOrder) }

func testNDJSONPipelineKeepsOrder(t *testing.T) {
	store := apitest.NewNode()
	var mu sync.Mutex
	underWay, most := 0, 0
	store.Hook = func(ctx context.Context, a *event.Append) error {
		mu.Lock()
		underWay++
		most = max(most, underWay)
		n := underWay
		mu.Unlock()
		time.Sleep(time.Duration(n%7) * 300 * time.Microsecond) // reorders some proposals
		mu.Lock()
		underWay--
		mu.Unlock()
		return nil
	}
	ts := apitest.ServeInBubble(t, store)
	d := ts.Duplex("/v1/append?on_error=continue")
	const lines = 600
	go func() {
		for i := range lines {
			line := fmt.Sprintf(`{"events":[{"stream":"s%d","type":"T","data":%d}]}`, i%20, i)
			if i%100 == 99 { // this condition fails if a later line overtakes it
				line = fmt.Sprintf(`{"events":[{"stream":"s%d","type":"Q%d","data":%d}],"conditions":[{"query":{"items":[{"types":["Q%d"]}]}}]}`, i%20, i, i, i)
			}
			if i%100 == 0 && i > 0 { // this condition depends on an earlier line
				line = fmt.Sprintf(`{"events":[{"stream":"s%d","type":"T","data":%d}],"conditions":[{"stream":"s19","version":%d}]}`, i%20, i, i/20)
			}
			if _, err := io.WriteString(d.In, line+"\n"); err != nil {
				return
			}
		}
		d.In.Close()
	}()
	last := map[string]uint64{}
	for i := range lines {
		var got struct {
			Status   int               `json:"status"`
			Versions map[string]uint64 `json:"versions"`
		}
		if err := json.Unmarshal([]byte(d.Answer()), &got); err != nil || got.Status != 201 {
			t.Fatalf("line %d: %v, %s", i, err, d.Answers.Text())
		}
		stream := fmt.Sprintf("s%d", i%20)
		if last[stream]++; got.Versions[stream] != last[stream] {
			t.Fatalf("line %d is version %d of %s, not %d", i, got.Versions[stream], stream, last[stream])
		}
	}
	if most < 5 {
		t.Errorf("at most %d lines were under way together", most)
	}
	if most > appends.WindowLines {
		t.Errorf("%d lines were under way together", most)
	}
}

// NDJSON appends to one stream are proposed together and in order, so that an import does not need a Raft round trip for each.
func TestNDJSON_BatchesLinesOfOneStream(t *testing.T) {
	synctest.Test(t, testNDJSONOneStreamTravelsTogether)
}

func testNDJSONOneStreamTravelsTogether(t *testing.T) {
	store := apitest.NewNode()
	store.Hook = func(context.Context, *event.Append) error {
		time.Sleep(100 * time.Microsecond) // lets more lines queue up
		return nil
	}
	ts := apitest.ServeInBubble(t, store)
	const lines = 300
	var body strings.Builder
	for i := range lines {
		switch i % 100 {
		case 50: // rejected without blocking later lines
			fmt.Fprintf(&body, `{"events":[{"stream":"a","type":"T"}],"conditions":[{"stream":"a","version":%d}]}`, 1_000_000)
		case 51: // applied after all earlier lines
			fmt.Fprintf(&body, `{"events":[{"stream":"a","type":"T","data":%d}],"conditions":[{"stream":"a","version":%d}]}`, i, i-2*(i/100)-1)
		case 52: // malformed
			body.WriteString(`{"events":[{"stream":"a"}]}`)
		default:
			fmt.Fprintf(&body, `{"events":[{"stream":"a","type":"T","data":%d}]}`, i)
		}
		body.WriteByte('\n')
	}
	got := strings.Split(strings.TrimSpace(ts.Do("POST", "/v1/append?on_error=continue", body.String(), apitest.IsLines).Body), "\n")
	if len(got) != lines {
		t.Fatalf("%d answers for %d lines", len(got), lines)
	}
	version := 0
	for i, answer := range got {
		want := `"status":409,`
		switch i % 100 {
		case 50:
		case 52:
			want = `"status":400,`
		default:
			version++
			want = fmt.Sprintf(`"version":%d,`, version)
		}
		if !strings.Contains(answer, want) {
			t.Errorf("line %d lacks %s: %s", i, want, answer)
		}
	}
	if store.Together < 2 {
		t.Error("no two lines were proposed together")
	}
}

func TestNDJSON_LinesOverHTTP1(t *testing.T) {
	store := apitest.NewNode()
	ts := apitest.Serve(t, store)
	a := ts.Do("POST", "/v1/append?on_error=continue", strings.Repeat(apitest.One("a")+"\n", appends.MaxLines+5), apitest.IsLines)
	a.Check(t, 200)
	answers := strings.Split(strings.TrimSpace(a.Body), "\n")
	if len(answers) != appends.MaxLines+1 || !strings.Contains(answers[appends.MaxLines], "urn:cairn:error:too-large") {
		t.Errorf("%d answers, the last is %s", len(answers), answers[len(answers)-1])
	}
	if n := strings.Count(a.Body, `{"status":201,`); n != appends.MaxLines || store.Count() != appends.MaxLines+1 {
		t.Errorf("%d lines were appended", n)
	}
	ts.Do("POST", "/v1/append", "", apitest.IsLines).Check(t, 200)
}

// An HTTP/1.1 connection can be reused after an NDJSON request.
func TestNDJSON_KeepsTheConnection(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	for range 3 {
		if a := ts.Do("POST", "/v1/append", apitest.One("a")+"\n"+apitest.One("a"), apitest.IsLines); strings.Count(a.Body, `"status":201`) != 2 {
			t.Fatal(a)
		}
		ts.Get("/v1/events").Check(t, 200)
	}
}

// The body timeout applies per line, even if no read ends at a line boundary.
func TestNDJSON_LongBody(t *testing.T) { synctest.Test(t, testNDJSONLongBody) }

func testNDJSONLongBody(t *testing.T) {
	store := apitest.NewNode()
	ts := apitest.ServeInBubble(t, store, func(o *httpapi.Options) { o.BodyTimeout = 300 * time.Millisecond })
	r, w := io.Pipe()
	line := apitest.One("a") + "\n"
	const lines = 40
	go func() {
		_, _ = io.WriteString(w, line[:10])
		for range lines - 1 {
			time.Sleep(10 * time.Millisecond)
			_, _ = io.WriteString(w, line[10:]+line[:10])
		}
		_, _ = io.WriteString(w, line[10:])
		w.Close()
	}()
	req, err := http.NewRequest("POST", ts.URL+"/v1/append", r)
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Content-Type", "application/x-ndjson")
	resp, err := ts.HTTP1.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	if err != nil || strings.Count(string(b), `"status":201`) != lines {
		t.Errorf("%v, %s", err, b[max(0, len(b)-300):])
	}
}

// Time spent committing does not count against the client's timeouts. However, HTTP/1.1 responds only at the end, and
// proxies would time out. After 30 seconds, the node therefore returns the outcomes so far and reports the remaining lines
// as not attempted.
func TestNDJSON_SlowCommits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := apitest.NewNode()
		store.Hook = func(context.Context, *event.Append) error {
			time.Sleep(200 * time.Millisecond)
			return nil
		}
		ts := apitest.ServeInBubble(t, store)
		const lines = 9000 // exceeds the HTTP/2 flow-control window
		for name, client := range map[string]*http.Client{"HTTP/1.1": ts.HTTP1, "HTTP/2": ts.HTTP2} {
			before := store.Count()
			resp, err := client.Post(ts.URL+"/v1/append", "application/x-ndjson", strings.NewReader(strings.Repeat(apitest.One("a")+"\n", lines)))
			if err != nil {
				t.Fatalf("%s: %v", name, err)
			}
			b, err := io.ReadAll(resp.Body)
			resp.Body.Close()
			n, written := strings.Count(string(b), `"status":201`), store.Count()-before
			rest := strings.Count(string(b), "urn:cairn:error:not-attempted")
			if err != nil || n != written || (name == "HTTP/2") != (n == lines) || (rest > 0) != (n < lines) || n < 140 {
				t.Errorf("%s: %d of %d lines that were appended are answered so, %v: %s", name, n, written, err, b[max(0, len(b)-300):])
			}
		}
	})
}

// Shutdown does not abort a request whose lines have all been read.
func TestNDJSON_ShutdownOverHTTP1(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := apitest.NewNode()
		store.Hook = func(context.Context, *event.Append) error {
			time.Sleep(10 * time.Millisecond)
			return nil
		}
		ts := apitest.ServeInBubble(t, store)
		stopped := make(chan error, 1)
		time.AfterFunc(time.Second, func() { stopped <- ts.Shutdown(context.Background()) })
		const lines = 200
		a := ts.Do("POST", "/v1/append", strings.Repeat(apitest.One("a")+"\n", lines), apitest.IsLines)
		if n := strings.Count(a.Body, `"status":201`); n != lines {
			t.Errorf("%d lines were appended: %s", n, a.Body[max(0, len(a.Body)-300):])
		}
		if err := <-stopped; err != nil {
			t.Error(err)
		}
	})
}

// If the client disconnects in the middle of a line, that line is not appended.
func TestNDJSON_TruncatedLine(t *testing.T) { testCutShort(t, "/v1/append") }

func TestNDJSON_TruncatedLineOverHTTP1(t *testing.T) { testCutShort(t, "/v1/append?duplex=true") }

func testCutShort(t *testing.T, path string) {
	store := apitest.NewNode()
	ts := apitest.Serve(t, store)
	d := ts.Duplex(path)
	d.Send(apitest.One("a"))
	d.Expect(`"status":201`)
	if _, err := io.WriteString(d.In, apitest.One("a")); err != nil {
		t.Fatal(err)
	}
	d.In.CloseWithError(io.ErrUnexpectedEOF)
	for d.Answers.Scan() {
		if strings.Contains(d.Answers.Text(), `"status":201`) {
			t.Errorf("a line that was cut short was appended: %s", d.Answers.Text())
		}
	}
	eventually.True(t, "the request has ended", func() bool { return ts.RequestNode().Streams.Load() == 0 })
	if n := store.Count(); n != 2 {
		t.Errorf("%d events were written", n-1)
	}
}

// At shutdown, the server still responds to the lines that it has read.
func TestNDJSON_Shutdown(t *testing.T) { testEndsWithTheServer(t, "/v1/append") }

func TestNDJSON_ShutdownInDuplex(t *testing.T) {
	testEndsWithTheServer(t, "/v1/append?duplex=true")
}

func testEndsWithTheServer(t *testing.T, path string) {
	store := apitest.NewNode()
	entered, leave := make(chan struct{}), make(chan struct{})
	store.Hook = func(context.Context, *event.Append) error {
		close(entered)
		<-leave
		return nil
	}
	ts := apitest.Serve(t, store)
	d := ts.Duplex(path)
	d.Send(apitest.One("a"))
	<-entered
	ended := make(chan error, 1)
	go func() {
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		ended <- ts.Shutdown(ctx)
	}()
	<-ts.RequestNode().Ending.Done()
	close(leave)
	d.Expect(`"status":201`)
	if d.Answers.Scan() {
		t.Errorf("more came: %s", d.Answers.Text())
	}
	d.Close()
	if err := <-ended; err != nil {
		t.Error(err)
	}
}

// Streaming responses disable proxy buffering, which would delay them.
func TestStreams_Unbuffered(t *testing.T) {
	ts := apitest.Serve(t, apitest.Filled(3))
	for _, a := range []apitest.Answer{
		ts.Do("POST", "/v1/append", apitest.One("a"), apitest.IsLines),
		ts.Get("/v1/events", "Accept: application/x-ndjson"),
		ts.Do("HEAD", "/v1/events?follow=true", ""),
		ts.Do("HEAD", "/v1/events", "", apitest.AsEventStream),
		ts.Get("/v1/events", apitest.AsEventStream, apitest.AsBrowser, "Last-Event-ID: 99"),
	} {
		a.CheckHeader(t, "X-Accel-Buffering", "no")
	}
}
