package reads_test

import (
	"hash/crc32"
	"strconv"
	"testing"

	"cairn/event"
	"cairn/httpapi/apitest"
)

func TestRewritten(t *testing.T) {
	ts := apitest.ServeProjections(t)
	newest := func(stream string) (position string) {
		for _, e := range ts.Store.All() {
			if e.Stream == stream {
				position = strconv.FormatUint(e.Position, 10)
			}
		}
		return position
	}
	other := "c" // a stream whose name hashes to the same slot as b in the table of deletions
	for i := 0; uint16(crc32.ChecksumIEEE([]byte(other))) != uint16(crc32.ChecksumIEEE([]byte("b"))); i++ {
		other = "c" + strconv.Itoa(i)
	}
	ts.Store.AddEvents(event.Event{Stream: other, Type: "T"})
	expect := func(ofB, ofOthers, ofQueries string) {
		t.Helper()
		for path, want := range map[string]string{
			"streams/b/events": ofB, "streams/b/events?from=7": ofB, "streams/b/events?at_position=61": ofB, "streams/b/events?accept=application/x-ndjson": ofB,
			"streams/" + other + "/events": ofOthers, "streams/absent/events": ofOthers, "events?type=U": ofQueries,
		} {
			if got := ts.Get("/v1/" + path).Header.Get("Cairn-Rewritten"); got != want {
				t.Errorf("%s: got %q, want %q", path, got, want)
			}
		}
		ts.Post("/v1/query", `{"query":{"items":[{"types":["U"]}]}}`).CheckHeader(t, "Cairn-Rewritten", ofQueries)
	}
	expect("0", "0", "0")

	ts.Do("DELETE", "/v1/streams/b?before=3", "").Check(t, 200)
	truncation := newest(event.StreamDeletions)
	expect(truncation, "0", truncation)

	ts.Do("DELETE", "/v1/streams/a-1", "").Check(t, 200)
	expect(truncation, "0", newest(event.StreamDeletions))

	ts.Store.Paused.Store(true)
	ts.Do("PUT", "/v1/types/T0/schemas/1", `{"schema":{},"upcast":"{'n': 1}","examples":[{"old":1,"new":{"n":1}}]}`, apitest.IsJSON).Check(t, 202)
	expect(truncation, "0", newest(event.StreamDeletions))
	ts.Store.Paused.Store(false)
	ts.Store.Enforce()
	activation := newest(event.StreamTypes)
	expect(activation, activation, activation)

	ts.Post("/v1/erasures", `{"positions":[2],"reason":"test"}`).Check(t, 202)
	erasure := newest(event.StreamErasures)
	expect(erasure, erasure, erasure)
}
