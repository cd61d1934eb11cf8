package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"cairn/cmd/cairn/cli"
	"cairn/event"
	"cairn/httpapi/memserver"
)

var seconds = regexp.MustCompile(`"seconds":[0-9.e-]+|in [0-9.]+ s \([0-9,]+/s\)`)

// imported runs `cairn import` and removes the timings from its output.
func (f *testNode) imported(t *testing.T, stdin string, args ...string) (code int, stdout, stderr string) {
	t.Helper()
	code, out, errs := f.run(t, stdin, append([]string{"import"}, args...)...)
	return code, seconds.ReplaceAllString(out, "TIME"), errs
}

func importLines(from, to int) string {
	var b strings.Builder
	for i := from; i <= to; i++ {
		fmt.Fprintf(&b, `{"stream":"s-%d","type":"T","id":"id-%d","data":%d}`+"\n", i%3, i, i)
	}
	return b.String()
}

func TestImport(t *testing.T) {
	t.Parallel()
	f := newTestNode(t)
	file := filepath.Join(t.TempDir(), "events.ndjson")
	if err := os.WriteFile(file, []byte(importLines(1, 100)), 0o600); err != nil {
		t.Fatal(err)
	}
	code, out, errs := f.imported(t, "", file, "--window", "7")
	if code != 0 || out != `{"appended":100,"duplicate":0,"failed":0,"last_line":100,TIME}`+"\n" || errs != "" {
		t.Errorf("exit %d, %s%s", code, out, errs)
	}
	// The file has grown, and comes on stdin, with a blank line and no last newline.
	code, out, errs = f.imported(t, importLines(1, 100)+"\n"+strings.TrimSpace(importLines(101, 110)), "-o", "text")
	if code != 0 || out != "110 lines TIME: 10 appended, 100 existed already, 0 failed\n" || errs != "" {
		t.Errorf("exit %d, %s%s", code, out, errs)
	}
	if len(f.events()) != 110 {
		t.Errorf("%d events", len(f.events()))
	}
	for _, e := range f.events() { // --window keeps the order of each stream
		if want := fmt.Sprint("id-", (e.Version-1)*3+map[string]uint64{"s-1": 1, "s-2": 2, "s-0": 3}[e.Stream]); e.ID != want {
			t.Fatalf("event %d of %s is %s, not %s", e.Version, e.Stream, e.ID, want)
		}
	}
}

// faulty is a file with malformed lines, and with line 6, which the node rejects.
var faulty = importLines(1, 2) + "nonsense\n" + `{"type":"T"}` + "\n" + importLines(3, 3) + importLines(6, 6) + `{"stream":"$s","type":"T"}` + "\n" + importLines(7, 9)

// takenSix is a different event with the ID of input line 6. Storing it first makes the node reject that line.
var takenSix = event.Event{Stream: "s-0", Type: "T", ID: "id-6", Data: []byte(`"taken"`)}

func TestImport_ContinueOnError(t *testing.T) {
	t.Parallel()
	f := newTestNode(t)
	f.append(takenSix)
	code, out, errs := f.imported(t, faulty, "--continue-on-error")
	if code != 1 || out != `{"appended":6,"duplicate":0,"failed":4,"last_line":10,TIME}`+"\n" {
		t.Errorf("exit %d, %s", code, out)
	}
	lines := strings.Split(strings.TrimSpace(errs), "\n")
	for _, want := range []string{
		"cairn: line 3: body: is not valid JSON", `cairn: line 4: it has no stream; add "stream" to it, or give --stream`,
		`cairn: line 6: conflict: stream "s-0" has another event with this id, at position 2`, "cairn: line 7: stream: must not begin with '$'",
	} {
		found := false
		for _, line := range lines {
			found = found || strings.HasPrefix(line, want)
		}
		if !found {
			t.Errorf("no %q in\n%s", want, errs)
		}
	}
	if len(lines) != 4 || len(f.events()) != 1+6 {
		t.Errorf("%d events, %s", len(f.events()), errs)
	}
}

func TestImport_StopsAtError(t *testing.T) {
	t.Parallel()
	tests := []struct {
		name, stdin string
		args        []string
		appended    int
		says        string
	}{
		{"nonsense", faulty, nil, 2, "cairn: line 3: body: is not valid JSON"},
		{"no stream", strings.ReplaceAll(faulty, "nonsense", ""), nil, 2, `cairn: line 4: it has no stream; add "stream" to it, or give --stream`},
		{"refused", strings.ReplaceAll(faulty, "nonsense", ""), []string{"--stream", "s-0", "--window", "1"}, 4, `cairn: line 6: conflict: stream "s-0" has another event with this id, at position 2` +
			"\ncairn: warning: repeating this import would duplicate 1 event without an id."},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			f := newTestNode(t)
			f.append(takenSix)
			code, out, errs := f.imported(t, test.stdin, test.args...)
			want := fmt.Sprintf(`{"appended":%d,"duplicate":0,"failed":1,`, test.appended)
			if code != 1 || !strings.HasPrefix(out, want) || !strings.HasPrefix(errs, test.says) || strings.Count(errs, "\n") != 1+strings.Count(test.says, "\n") {
				t.Errorf("exit %d, %s%s", code, out, errs)
			}
		})
	}
}

// cutWriter breaks the connection after some lines of a response.
type cutWriter struct {
	http.ResponseWriter
	left int // response lines until the connection breaks
}

func (w *cutWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

func (w *cutWriter) Write(b []byte) (n int, err error) {
	for line := range bytes.Lines(b) {
		if w.left == 0 {
			_ = http.NewResponseController(w.ResponseWriter).Flush()
			return n, errors.New("cut")
		}
		w.left--
		if _, err := w.ResponseWriter.Write(line); err != nil {
			return n, err
		}
		n += len(line)
	}
	return n, nil
}

// An import survives broken connections without losing or duplicating events.
func TestImport_Reconnects(t *testing.T) {
	t.Parallel()
	f := newTestNode(t)
	f.Replace("POST /v1/append", func(w http.ResponseWriter, r *http.Request) {
		cut := &cutWriter{w, 40}
		f.API.ServeHTTP(cut, r)
		if cut.left == 0 {
			panic(http.ErrAbortHandler)
		}
	})
	code, out, errs := f.imported(t, importLines(1, 200))
	var appended, duplicate int
	_, err := fmt.Sscanf(out, `{"appended":%d,"duplicate":%d,"failed":0,"last_line":200`, &appended, &duplicate)
	if code != 0 || err != nil || appended+duplicate != 200 || len(f.events()) != 200 || !strings.Contains(errs, "interrupted (") {
		t.Errorf("exit %d, %s%s, %d events", code, out, errs, len(f.events()))
	}
}

// An import that is waiting for input can be interrupted, and reports its last line.
func TestImport_Interrupted(t *testing.T) {
	t.Parallel()
	f := newTestNode(t)
	ctx, cancel := context.WithCancel(t.Context())
	in, feed := io.Pipe()
	var out, errs bytes.Buffer
	done := make(chan error)
	go func() { done <- run(ctx, []string{"import", "--node", f.url}, in, &out, &errs) }()
	if _, err := io.WriteString(feed, importLines(1, 5)); err != nil {
		t.Fatal(err)
	}
	soon, stop := context.WithTimeout(ctx, time.Minute)
	defer stop()
	if err := f.Machine.WaitPosition(soon, 1+5); err != nil {
		t.Fatal(err)
	}
	// A response may still be in flight, so the reported line can vary.
	cancel()
	code := cli.Report(<-done, &errs)
	_ = feed.Close()
	if code != 1 || !regexp.MustCompile(`^cairn: import ended after line \d \(interrupted\); repeat the import, or continue with --from-line \d: `).MatchString(errs.String()) {
		t.Errorf("exit %d, %s", code, errs.String())
	}
}

// Importing an export reproduces the streams.
func TestExport(t *testing.T) {
	t.Parallel()
	from, to := account(t), newTestNode(t)
	exported := from.ok(t, "", "export")
	want := `{"type":"FundsDeposited","stream":"account-42","id":"d","tags":["customer:9"],"data":{"amount":100},"origin":"2@` + memserver.LogID + `"}` + "\n" +
		`{"type":"PhotoTaken","stream":"photo-7","id":"p","content_type":"image/png","data_base64":"AQID","origin":"3@` + memserver.LogID + `"}` + "\n" +
		`{"type":"FundsWithdrawn","stream":"account-42","id":"w","data":{"amount":30,"why":"` + "\u009b" + `31m"},"origin":"4@` + memserver.LogID + `"}` + "\n"
	if exported != want {
		t.Errorf("got %s", exported)
	}
	if code, out, errs := to.imported(t, exported); code != 0 {
		t.Fatalf("exit %d, %s%s", code, out, errs)
	}
	places := regexp.MustCompile(`"origin":"\d`)
	if got := to.ok(t, "", "export"); places.ReplaceAllString(got, "") != places.ReplaceAllString(exported, "") {
		t.Errorf("got %s", got)
	}
	if got := from.ok(t, "", "export", "--after", "3"); !strings.HasSuffix(exported, got) || strings.Count(got, "\n") != 1 {
		t.Errorf("got %s", got)
	}
	if got := from.ok(t, "", "export", "photo-7"); strings.Count(got, "\n") != 1 {
		t.Errorf("got %s", got)
	}
	if got := from.ok(t, "", "export", "--prefix", "account-"); strings.Count(got, "\n") != 2 {
		t.Errorf("got %s", got)
	}
}

// Importing an export into its source adds nothing, even for server-generated IDs that are not indexed. Events are compared
// by content, not only by position, so lost events are added.
func TestImport_IntoSourceAddsNothing(t *testing.T) {
	t.Parallel()
	f := newTestNode(t)
	for i := range 50 {
		f.Add(event.Event{Stream: fmt.Sprint("s-", i%3), Type: "T", ID: event.NewID(), Data: fmt.Appendf(nil, `{"a":%d,"b":"é"}`, i)})
	}
	f.bornAs(event.ClusterVersionPlaceIDs - 1)
	exported := f.ok(t, "", "export")
	lines := strings.SplitAfter(strings.TrimSpace(exported), "\n")
	read := f.ok(t, "", "read", "--all", "--from", "2")
	respelt := strings.ReplaceAll(exported, "é", `\u00e9`)
	without := regexp.MustCompile(`,"origin":"[^"]*"`).ReplaceAllString(exported, "")
	elsewhere := strings.ReplaceAll(exported, memserver.LogID, event.NewID())
	for name, file := range map[string]string{"all": exported, "of an older program": without, "by way of another cluster": elsewhere, "some": lines[3] + lines[17] + lines[18] + lines[2], "spelt anew": respelt, "as it is read": read} {
		n := strings.Count(file, "\n")
		code, out, errs := f.imported(t, file)
		if code != 0 || errs != "" || !strings.HasPrefix(out, fmt.Sprintf(`{"appended":0,"duplicate":%d,`, n)) || len(f.events()) != 50 {
			t.Fatalf("%s: exit %d, %s%s, %d events", name, code, out, errs, len(f.events()))
		}
	}
	changed := strings.Replace(lines[2], `"a":2`, `"a":3`, 1)
	if code, _, errs := f.imported(t, changed); code != 1 || !strings.HasPrefix(errs, `cairn: line 1: conflict: stream "s-2" has another event with this id, at position 4`) {
		t.Errorf("exit %d, %s", code, errs)
	}
	lost := strings.NewReplacer(`"origin":"4@`, `"origin":"5@`, `"origin":"5@`, `"origin":"90@`).Replace(lines[2] + lines[3])
	for _, e := range f.events()[2:4] {
		lost = strings.Replace(lost, e.ID, event.NewID(), 1)
	}
	for _, want := range []string{`{"appended":2,"duplicate":0,`, `{"appended":0,"duplicate":2,`} { // the second import adds nothing
		if code, out, errs := f.imported(t, lost); code != 0 || !strings.HasPrefix(out, want) {
			t.Errorf("exit %d, %s%s", code, out, errs)
		}
	}
}

// From ClusterVersionPlaceIDs on, the cluster also deduplicates events with server-generated IDs. The importer checks for
// duplicates itself only if the log may contain older IDs.
func TestImport_LooksOnlyForOldIDs(t *testing.T) {
	t.Parallel()
	for version, want := range map[uint32]int{event.ClusterVersionPlaceIDs - 1: 2, event.ClusterVersionPlaceIDs: 0} {
		f := newTestNode(t)
		f.bornAs(version)
		var file strings.Builder
		for range 2 {
			e := event.Event{Stream: "a", Type: "T", Data: []byte("1")} // gets an ID derived from its position
			if version < event.ClusterVersionPlaceIDs {
				e.ID = event.NewID()
			}
			f.Add(e)
		}
		for _, e := range f.events() {
			fmt.Fprintf(&file, `{"stream":"a","type":"T","id":%q,"data":1}`+"\n", e.ID)
		}
		if code, out, errs := f.imported(t, file.String()); code != 0 || !strings.HasPrefix(out, `{"appended":0,"duplicate":2,`) || len(f.Requests("/ids/")) != want {
			t.Errorf("cluster version %d: exit %d, %s%s, looked for %d events, want %d", version, code, out, errs, len(f.Requests("/ids/")), want)
		}
	}
}

// The events of one append are exported separately. The importer recognizes each as a duplicate, although it is not a retry
// of the whole append.
func TestImport_PartOfAnAppend(t *testing.T) {
	t.Parallel()
	f := newTestNode(t)
	f.ok(t, "{\"type\":\"T\",\"data\":1}\n{\"type\":\"T\",\"data\":2}", "append", "a", "--idempotency-key", "k")
	for data, want := range map[string]string{"2.0": `{"appended":0,"duplicate":1,"failed":0,`, "3": `{"appended":0,"duplicate":0,"failed":1,`} {
		if _, out, errs := f.imported(t, `{"stream":"a","type":"T","id":"k/1","data":`+data+`}`); !strings.HasPrefix(out, want) {
			t.Errorf("%s: %s%s", data, out, errs)
		}
	}
}

// unanswered checks that an NDJSON request never has more than one append without a response.
type unanswered struct {
	http.ResponseWriter
	io.ReadCloser
	lines atomic.Int64
	ahead atomic.Bool
}

func (u *unanswered) Unwrap() http.ResponseWriter { return u.ResponseWriter }

func (u *unanswered) Read(b []byte) (int, error) {
	n, err := u.ReadCloser.Read(b)
	if u.lines.Add(int64(bytes.Count(b[:n], []byte("\n")))) > 1 {
		u.ahead.Store(true)
	}
	return n, err
}

func (u *unanswered) Write(b []byte) (int, error) {
	u.lines.Add(-int64(bytes.Count(b, []byte("\n"))))
	return u.ResponseWriter.Write(b)
}

// Events are appended in file order, even on nodes that do not support ordered appends.
func TestImport_Order(t *testing.T) {
	t.Parallel()
	for _, old := range []bool{false, true} {
		for _, args := range [][]string{nil, {"--continue-on-error"}} {
			f := newTestNode(t)
			if old {
				f.growOld()
			}
			f.Replace("POST /v1/append", func(w http.ResponseWriter, r *http.Request) {
				q := r.URL.Query()
				if old && q.Has("ordered") {
					fail(w, http.StatusBadRequest, "invalid-request", "ordered: is not a parameter of this route", "")
					return
				}
				u := &unanswered{ResponseWriter: w, ReadCloser: r.Body}
				r.Body = u
				f.API.ServeHTTP(u, r)
				if q.Get("on_error") == "continue" && !q.Has("ordered") && u.ahead.Load() {
					t.Errorf("old node: %v, %s: a line was sent before one to another stream was answered", old, args)
				}
			})
			code, out, errs := f.imported(t, importLines(1, 60), append(args, "--from-line", "11")...)
			if code != 0 || !strings.HasPrefix(out, `{"appended":50,"duplicate":0,"failed":0,"last_line":60,`) || errs != "" {
				t.Errorf("old node: %v, %s: exit %d, %s%s", old, args, code, out, errs)
			}
			for i, e := range f.events() {
				if want := fmt.Sprint("id-", 11+i); e.ID != want {
					t.Fatalf("old node: %v, %s: event %d is %s, not %s", old, args, i+1, e.ID, want)
				}
			}
		}
	}
}

// Nothing after a rejected line is appended, so the user can fix it and resume in file order. A line that already exists as
// part of another append does not stop the import.
func TestImport_StopsAtRejection(t *testing.T) {
	t.Parallel()
	f := newTestNode(t)
	f.ok(t, `{"type":"T","id":"id-30","data":30}`+"\n"+`{"type":"T","id":"id-33","data":33}`, "append", "s-0")
	f.append(event.Event{Stream: "s-2", Type: "T", ID: "id-20", Data: []byte(`"taken"`)})
	code, out, errs := f.imported(t, importLines(1, 100))
	if code != 1 || !strings.HasPrefix(out, `{"appended":19,"duplicate":0,"failed":1,"last_line":20,`) || len(f.events()) != 3+19 {
		t.Errorf("exit %d, %s%s, %d events", code, out, errs, len(f.events()))
	}
	code, out, errs = f.imported(t, importLines(1, 100), "--from-line", "21")
	if code != 0 || !strings.HasPrefix(out, `{"appended":78,"duplicate":2,"failed":0,"last_line":100,`) || errs != "" || len(f.events()) != 3+19+78 {
		t.Errorf("exit %d, %s%s, %d events", code, out, errs, len(f.events()))
	}
}

// An import needs permissions only for the streams that it appends to.
func TestImport_Permissions(t *testing.T) {
	f := newTestNode(t)
	secret := writeFile(t, "secret", "the secret of the cluster\n")
	token := func(name string, rights ...string) string {
		return strings.TrimSpace(f.ok(t, "", append([]string{"token", "create", name, "--secret-file", secret}, rights...)...))
	}
	all, orders := token("all", "--read", "*", "--append", "*"), token("orders", "--read", "order-*", "--append", "order-*")
	writer := token("writer", "--append", "order-*")
	for i := range 3 { // these IDs look server-generated
		f.ok(t, "", "append", fmt.Sprint("order-", i), "--type", "Placed")
	}
	f.ok(t, `{"type":"Paid","id":"one"}`+"\n"+`{"type":"Paid","id":"two"}`, "append", "order-1")
	own := f.ok(t, "", "export")
	required, err := event.SystemCommand(event.StreamAccess, event.TypeAuthRequired, event.AuthRequired{})
	if err == nil {
		_, err = f.Apply(f.Now(), required)
	}
	if err != nil {
		t.Fatal(err)
	}
	line := func(stream string) string {
		return fmt.Sprintf(`{"type":"T","stream":%q,"id":%q,"origin":"7@%s"}`, stream, event.NewID(), event.NewID())
	}
	foreign := line("order-9")
	for token, want := range map[string]string{all: "0 new, 5 in the log already", orders: "0 new, 5 in the log already", writer: "could not be compared with the log: "} {
		t.Setenv("CAIRN_TOKEN", token)
		if code, out, errs := f.run(t, own, "import", "--dry-run"); code != 0 || !strings.Contains(errs, want) {
			t.Errorf("dry run: exit %d, %s%s, want %s", code, out, errs, want)
		}
	}
	for _, test := range []struct {
		token, lines string
		want         string
	}{
		{all, own, `{"appended":0,"duplicate":5,"failed":0`},
		{orders, own, `{"appended":0,"duplicate":5,"failed":0`},
		{writer, foreign, `{"appended":1,"duplicate":0,"failed":0`},
		{writer, line("order-1"), `{"appended":1,"duplicate":0,"failed":0`}, // a stream with server-generated IDs
		{all, foreign, `{"appended":0,"duplicate":1,"failed":0`},
	} {
		t.Setenv("CAIRN_TOKEN", test.token)
		if code, out, errs := f.imported(t, test.lines); code != 0 || !strings.HasPrefix(out, test.want) {
			t.Errorf("exit %d, %s%s, want %s", code, out, errs, test.want)
		}
	}
}

// Export and import preserve that an event predates its type's first schema. Otherwise it would be treated as the newest version.
func TestExport_BeforeSchemas(t *testing.T) {
	t.Parallel()
	from, to := newTestNode(t), newTestNode(t)
	from.Add(event.Event{Stream: "a", Type: "Paid", ID: "1", Data: []byte(`{"euros":5}`)}, event.Event{Stream: "a", Type: "Other", ID: "2", Data: []byte(`1`)})
	for _, n := range []*testNode{from, to} {
		n.ok(t, `{"schema":{"required":["cents"]}}`, "schema", "put", "Paid", "1", "-f", "-")
	}
	from.Add(event.Event{Stream: "a", Type: "Paid", ID: "4", Schema: 1, Data: []byte(`{"cents":5}`)})
	exported := from.ok(t, "", "export")
	want := `{"type":"Paid","stream":"a","id":"1","before_schemas":true,"data":{"euros":5},"origin":"2@` + memserver.LogID + `"}` + "\n" +
		`{"type":"Other","stream":"a","id":"2","data":1,"origin":"3@` + memserver.LogID + `"}` + "\n" +
		`{"type":"Paid","stream":"a","id":"4","schema":1,"data":{"cents":5},"origin":"5@` + memserver.LogID + `"}` + "\n"
	if exported != want {
		t.Errorf("got %s", exported)
	}
	if code, out, errs := to.imported(t, exported); code != 0 {
		t.Fatalf("exit %d, %s%s", code, out, errs)
	}
	if e := to.events()[1:]; len(e) != 3 || e[0].Schema != 0 || e[1].Schema != 0 || e[2].Schema != 1 {
		t.Errorf("got %+v", e)
	}
}

// Piped together, export --follow and import copy each event immediately. Both stop when interrupted.
func TestExport_Follow(t *testing.T) {
	t.Parallel()
	from, to := newTestNode(t), newTestNode(t)
	ctx, cancel := context.WithCancel(t.Context())
	soon, stop := context.WithTimeout(ctx, time.Minute)
	defer stop()
	in, out := io.Pipe()
	var errs [2]bytes.Buffer
	var summary bytes.Buffer
	exported, imported := make(chan error, 1), make(chan error, 1)
	go func() { exported <- run(ctx, []string{"export", "--follow", "--node", from.url}, nil, out, &errs[0]) }()
	go func() { imported <- run(t.Context(), []string{"import", "--node", to.url}, in, &summary, &errs[1]) }()
	for i := range 3 {
		from.Add(event.Event{Stream: "a", Type: "T", ID: fmt.Sprint(i), Data: []byte("1")})
		if err := to.Machine.WaitPosition(soon, uint64(2+i)); err != nil {
			t.Fatalf("event %d: %v, %s%s", i, err, &errs[0], &errs[1])
		}
	}
	cancel()
	if err := <-exported; err != nil {
		t.Errorf("export: %v", err)
	}
	_ = out.Close()
	if err := <-imported; err != nil || !strings.HasPrefix(summary.String(), `{"appended":3,"duplicate":0,"failed":0,`) {
		t.Errorf("import: %v, %s%s", err, &summary, &errs[1])
	}
}
