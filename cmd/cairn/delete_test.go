package main

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"cairn/event"
)

func TestDelete(t *testing.T) {
	t.Parallel()
	f := newTestNode(t)
	for range 5 {
		f.Add(event.Event{Stream: "session-7", Type: "Said", Data: []byte(`"hello"`)})
	}
	f.ok(t, `{"name":"lengths","when":{"*":"{'n': 1}"}}`, "projection", "apply", "-f", "-")
	f.ok(t, `{"name":"types","key":"event.type","when":{"*":"{'n': 1}"}}`, "projection", "apply", "-f", "-")
	f.ok(t, "", "group", "put", "mailer", "--category", "session", "--start", "beginning")
	out := f.ok(t, "", "delete", "session-7", "--dry-run", "-o", "text")
	for _, want := range []string{"5 events of stream session-7, with 35 B of data", "lose the stream's row: lengths\n", "keep their totals: types\n", "not handled all of these events: mailer\n"} {
		if !strings.Contains(out, want) {
			t.Errorf("a dry run says %q, not %q", out, want)
		}
	}
	if out := f.ok(t, "", "delete", "session-7", "--before", "3", "--dry-run", "-o", "json"); !strings.Contains(out, `"version":5,"events":2,"bytes":14`) {
		t.Errorf("a dry run in JSON: %s", out)
	}
	if code, _, errs := f.run(t, "", "delete", "session-7"); code != 1 || !strings.Contains(errs, "--yes") {
		t.Errorf("without a terminal and --yes: %d %s", code, errs)
	}
	if code, out, errs := f.run(t, "", "delete", "session-7", "--before", "3", "--yes", "-o", "text"); code != 0 || !strings.Contains(out, "the stream begins with version 3") {
		t.Errorf("before version 3: %d %s %s", code, out, errs)
	}
	if code, out, errs := f.run(t, "", "delete", "session-7", "--yes", "-o", "json"); code != 0 || out != `{"stream":"session-7","events":3}`+"\n" {
		t.Errorf("all of it: %d %s %s", code, out, errs)
	}
	if code, _, errs := f.run(t, "", "delete", "session-7", "--yes"); code != 0 || !strings.Contains(errs, "nothing left to delete") {
		t.Errorf("again: %d %s", code, errs)
	}
	// A definition that reads another field is rebuilt without the deleted events that the old one had counted, so it needs consent.
	const changed = `{"name":"types","key":"event.type","when":{"Said":"{'n': event.meta.?n.orValue(1)}"}}`
	if code, _, errs := f.run(t, changed, "projection", "apply", "-f", "-"); code != 1 || !strings.Contains(errs, "--drop-deleted types") {
		t.Errorf("apply without consent: got exit code %d and %q, want 1 and the flag to use", code, errs)
	}
	for i, command := range []string{"try", "apply --drop-deleted types", "apply"} {
		code, _, errs := f.run(t, changed, strings.Fields("projection "+command+" -f - -o text")...)
		if says := strings.Contains(errs, "types: its rows don't include 5 deleted events\n"); code != 0 || says != (i < 2) {
			t.Errorf("%s: %d %s", command, code, errs)
		}
	}
	if out := f.ok(t, "", "streams", "-o", "json"); strings.Contains(out, "session-7") {
		t.Errorf("streams: %s", out)
	}
	for _, test := range []struct {
		args []string
		code int
		want string
	}{
		{[]string{"session-8", "--yes"}, 1, "does not exist"},
		{[]string{"session-7", "--before", "0"}, 2, "--before needs a version"},
		{nil, 2, "the name of a stream"},
	} {
		if code, _, errs := f.run(t, "", append([]string{"delete"}, test.args...)...); code != test.code || !strings.Contains(errs, test.want) {
			t.Errorf("%q: %d %s", test.args, code, errs)
		}
	}
}

// A prefix may match only the streams of finished timers, which have no events.
func TestDelete_PrefixOfTimers(t *testing.T) {
	t.Parallel()
	f := newTestNode(t)
	f.ok(t, "", "append", "hold-7", "--type", "Expired", "--data", `{"name":"Ann"}`, "--at", "1h", "--idempotency-key", "k")
	f.ok(t, "", "timer", "cancel", "k/0")
	if code, _, errs := f.run(t, "", "delete", "--prefix", "hold-"); code != 1 || !strings.Contains(errs, "1 finished timer") {
		t.Errorf("without --yes: got exit code %d and %q, want 1 and a plan with the timer", code, errs)
	}
	if code, _, errs := f.run(t, "", "delete", "--prefix", "hold-", "--yes"); code != 0 {
		t.Fatal(errs)
	}
	if out := f.ok(t, "", "timer", "show", "k/0", "-o", "json"); strings.Contains(out, "Ann") {
		t.Errorf("got %s, want the timer without its events", out)
	}
}

// A repeated deletion counts only its own streams, which must not look as if nothing was deleted.
func TestDelete_PrefixAfterLostResponse(t *testing.T) {
	t.Parallel()
	f := newTestNode(t)
	f.Add(event.Event{Stream: "session-7", Type: "Said"})
	f.Replace("DELETE /v1/streams", func(w http.ResponseWriter, r *http.Request) {
		f.API.ServeHTTP(httptest.NewRecorder(), r.Clone(r.Context()))
		f.API.ServeHTTP(w, r)
	})
	code, _, errs := f.run(t, "", "delete", "--prefix", "session-", "--yes")
	if want := "had already deleted the others"; code != 0 || !strings.Contains(errs, want) {
		t.Errorf("got exit code %d and %q, want 0 and %q", code, errs, want)
	}
}

// A retried append does not restore deleted events, and the commands report that.
func TestDelete_AppendedAgain(t *testing.T) {
	t.Parallel()
	f := newTestNode(t)
	f.ok(t, "", "append", "session-7", "--type", "Said", "--id", "a")
	if code, _, errs := f.run(t, "", "delete", "session-7", "--yes"); code != 0 {
		t.Fatal(errs)
	}
	again := []string{"append", "session-7", "--type", "Said", "--id", "a", "-o"}
	if out := f.ok(t, "", append(again, "text")...); !strings.Contains(out, "it was deleted since, and nothing was appended") {
		t.Errorf("append: %s", out)
	}
	if out := f.ok(t, "", append(again, "json")...); !strings.Contains(out, `"duplicate":true,"deleted":true`) {
		t.Errorf("append: %s", out)
	}
	lines := `{"stream":"session-7","type":"Said","id":"a"}` + "\n" + `{"stream":"session-8","type":"Said","id":"a"}`
	if _, _, errs := f.run(t, lines, "import", "-", "--dry-run"); !strings.Contains(errs, "1 deleted (--removed-anew appends them again)") {
		t.Errorf("dry run: %s", errs)
	}
	code, out, errs := f.run(t, `{"stream":"session-7","type":"Said","id":"a"}`, "import", "-", "-o", "json")
	if code != 0 || !strings.Contains(out, `"duplicate":1,"deleted":1,`) || !strings.Contains(errs, "1 line was not appended, because these events were deleted since: 1.") {
		t.Errorf("import: %d %s %s", code, out, errs)
	}
}
