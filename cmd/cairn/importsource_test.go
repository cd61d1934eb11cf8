package main

import (
	"fmt"
	"math"
	"strings"
	"testing"
)

func numberedEntry(number int64) string {
	return fmt.Sprintf(`{"eventId":"e%d","eventType":"T","eventNumber":%[1]d,"streamId":"s-1","updated":"2024-01-02T10:00:00Z","data":"1"}`+"\n", number)
}

func retentionEntry(rule string, value int64) string {
	return fmt.Sprintf(`{"streamId":"$$s-1","data":"{\"%s\":%d}"}`+"\n", rule, value)
}

func TestImport_RetentionWithLargeEventNumbers(t *testing.T) {
	t.Parallel()
	f := newTestNode(t)
	for _, first := range []int64{0, math.MaxInt32 - 1, math.MaxUint32 - 1, 1 << 40} {
		dump := numberedEntry(first) + numberedEntry(first+1) + numberedEntry(first+2)
		for rest, want := range map[string]int{
			retentionEntry("$tb", first+1):                                2,
			retentionEntry("$tb", math.MaxInt64):                          0,
			retentionEntry("$tb", math.MaxInt64) + numberedEntry(first+3): 1,
			retentionEntry("$maxCount", 1):                                1,
			retentionEntry("$maxCount", 1) + numberedEntry(0):             1,
			retentionEntry("$maxAge", 1<<55+1):                            3,
		} {
			code, out, errs := f.run(t, dump+rest, "import", "--print", "--from", "kurrentdb")
			if code != 0 || strings.Count(out, "\n") != want {
				t.Errorf("from %d with %s: got exit %d, %s%swant %d events", first, rest, code, out, errs, want)
			}
		}
	}
}

func TestImport_UnusualSourceRecords(t *testing.T) {
	t.Parallel()
	f := newTestNode(t)
	const emmett = `{"stream_id":"s-1","stream_position":1,"message_id":"a","message_type":"T","created":"2024-01-02 10:00:00","message_data":"{\"a\":1}"}` + "\n"
	const message = `{"stream_name":"s-1","position":0,"id":"a","type":"T","time":"2024-01-02T10:00:00","tenant_id":"acme"}`
	withTime := func(at string) string { return strings.Replace(martenRow("a", 1, ""), "2024-01-01T00:00:00Z", at, 1) }
	withField := func(field string) string { return "{" + field + "," + numberedEntry(0)[1:] }
	for name, test := range map[string]struct {
		from, input string
		code        int
		want        string
	}{
		"default time":      {"marten", withTime("0001-01-01T00:00:00Z"), 1, `"0001-01-01T00:00:00Z" is out of range`},
		"overflowing time":  {"marten", withTime("2600-01-01T00:00:00Z"), 1, "out of range"},
		"infinite time":     {"marten", withTime("-infinity"), 1, "out of range"},
		"JSON as text":      {"emmett", emmett, 0, `"data":{"a":1}`},
		"older columns":     {"emmett", strings.ReplaceAll(emmett, "message_", "event_"), 1, "event_data as message_data"},
		"unordered":         {"emmett", strings.Replace(emmett, ":1,", ":2,", 1) + emmett, 1, "use: order by global_position"},
		"no data":           {"message-db", message, 0, "1 line without data"},
		"Message DB tenant": {"message-db", message, 0, `"s-1@acme"`},
		"KurrentDB tenant":  {"kurrentdb", withField(`"tenant_id":"acme"`), 0, `"s-1@acme"`},
		"binary metadata":   {"kurrentdb", withField(`"metaData":"\ufffdt"`), 0, "warning: 1 line with binary metadata"},
		"32-bit deletion":   {"kurrentdb", retentionEntry("$tb", math.MaxInt32) + numberedEntry(1), 0, `"id":"e1"`},
	} {
		code, out, errs := f.run(t, test.input, "import", "--print", "--from", test.from)
		if code != test.code || !strings.Contains(out+errs, test.want) {
			t.Errorf("%s: got exit %d, %s%swant %s", name, code, out, errs, test.want)
		}
	}
}

func TestImport_DumpInSeveralFiles(t *testing.T) {
	t.Parallel()
	code, _, errs := newTestNode(t).run(t, "", "import", "part-1", "part-2", "--from", "kurrentdb", "--data", t.TempDir())
	if code != 2 || !strings.Contains(errs, "Join the parts") {
		t.Errorf("got exit %d, %s", code, errs)
	}
}
