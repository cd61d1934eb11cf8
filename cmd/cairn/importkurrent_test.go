package main

import (
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"cairn/event"
	"cairn/internal/testutil/sample"
)

// kurrentModel simulates KurrentDB. Rules only become stricter, so it removes events as soon as a rule covers them.
type kurrentModel struct {
	r       *rand.Rand
	all     []*kurrentRecord
	streams [5]kurrentStream
	count   int
}

type kurrentStream struct {
	generation, next int
	rules            map[string]int64
	live             []*kurrentRecord
}

type kurrentRecord struct {
	fields  map[string]any
	raw     string
	want    event.Event // zero for links and system events
	removed bool
}

func (m *kurrentModel) write(stream, typ string, number int, data string) *kurrentRecord {
	m.count++
	record := &kurrentRecord{fields: map[string]any{"streamId": stream, "positionStreamId": stream, "eventNumber": number, "positionEventNumber": number,
		"eventType": typ, "summary": typ, "eventId": fmt.Sprint("e", m.count), "data": data, "updated": time.Unix(1e9+int64(m.count), 0).UTC()}}
	m.all = append(m.all, record)
	return record
}

func (s *kurrentStream) keep(n int) {
	for ; len(s.live) > n; s.live = s.live[1:] {
		s.live[0].removed = true
	}
}

func (m *kurrentModel) step() {
	i := m.r.IntN(len(m.streams))
	s := &m.streams[i]
	name := fmt.Sprintf("s-%d.%d", i, s.generation)
	if s.rules == nil {
		s.rules = map[string]int64{"$maxAge": 2e9}
	}
	set := func(rule string, value int64) {
		s.rules[rule] = value
		text, _ := json.Marshal(s.rules)
		m.write("$$"+name, "$metadata", 0, string(text))
	}
	switch action := m.r.IntN(16); {
	case action > 6 || len(s.live) == 0:
		first := s.next
		m.appendTo(s, name)
		if s.rules["$tb"] == math.MaxInt64 {
			set("$tb", int64(first))
		}
	case action == 0:
		set("$tb", math.MaxInt64)
		s.keep(0)
	case action == 1:
		set("$tb", int64(s.next-1))
		s.keep(1)
	case action == 2:
		set("$maxCount", 2)
	case action == 3:
		if m.r.IntN(2) == 0 {
			m.write(name, "$streamDeleted", math.MaxInt, "")
		} else {
			set("$maxAge", 60)
		}
		s.keep(0)
		*s = kurrentStream{generation: s.generation + 1}
	case action == 4:
		e := s.live[0]
		e.fields["isRedacted"], e.fields["data"], e.want.Erased = true, "\ufffd", true
	case action == 5: // a scavenge can leave any record behind
		m.all = slices.DeleteFunc(m.all, func(e *kurrentRecord) bool { return e.removed && m.r.IntN(3) == 0 })
	default:
		link := &kurrentRecord{fields: maps.Clone(m.all[m.r.IntN(len(m.all))].fields)}
		link.fields["positionStreamId"], link.fields["positionEventNumber"], link.fields["summary"] = name, s.next, "$>"
		m.all, s.live, s.next = append(m.all, link), append(s.live, link), s.next+1
	}
	if n := s.rules["$maxCount"]; n > 0 {
		s.keep(int(n))
	}
}

func (m *kurrentModel) appendTo(s *kurrentStream, name string) {
	want := event.Event{Stream: name, Type: fmt.Sprint("T", m.count), Data: []byte(`{"n":1.10}`)}
	e := m.write(name, want.Type, s.next, `{ "n": 1.10 }`)
	switch m.r.IntN(9) {
	case 0:
		e.fields["data"], want.Data = "", []byte("null")
	case 1:
		e.fields["data"], want.Data = nil, []byte("null")
	case 2:
		e.fields["data"], e.raw, want.Data = nil, "\xff\x00", []byte("\xff\x00")
	case 3:
		e.fields["data"], e.fields["metaData"] = "\ufeff"+string(want.Data), "plain text"
	case 4:
		twin := m.write(name, want.Type+"b", s.next+1, "2")
		twin.fields["eventId"], twin.want = e.fields["eventId"], event.Event{Stream: name, Type: want.Type + "b", Data: []byte("2")}
		defer func() { s.live, s.next = append(s.live, twin), s.next+1 }()
	}
	e.want, s.live, s.next = want, append(s.live, e), s.next+1
}

func (m *kurrentModel) advance() (dump string, visible []event.Event) {
	for range 25 {
		m.step()
	}
	for _, e := range m.all {
		fields := maps.Clone(e.fields)
		if fields["data"] == nil && !e.removed {
			fields["dataBase64"] = []byte(e.raw)
		}
		line, _ := json.Marshal(fields)
		if dump += string(line) + "\n"; e.want.Type != "" && !e.removed {
			visible = append(visible, e.want)
		}
	}
	return dump, visible
}

// ServeHTTP serves the feed in pages of 40 entries, and the raw data of each record.
func (m *kurrentModel) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	at, _ := strconv.Atoi(r.URL.Path[1:])
	if r.Header.Get("Accept") == "application/octet-stream" {
		if m.all[at].removed {
			w.WriteHeader(http.StatusNotFound)
		}
		fmt.Fprint(w, m.all[at].raw)
		return
	}
	url := func(n int) string { return "http://" + path.Join(r.Host, strconv.Itoa(n)) }
	entries, links := []any{}, []any{}
	for i := min(at+40, len(m.all)) - 1; i >= at; i-- {
		fields := maps.Clone(m.all[i].fields)
		fields["id"] = url(i)
		entries, links = append(entries, fields), []any{map[string]string{"relation": "previous", "uri": url(at + 40)}}
	}
	_ = json.NewEncoder(w).Encode(map[string]any{"entries": entries, "links": links})
}

func TestImport_RandomKurrentDB(t *testing.T) {
	sample.Long(t)
	t.Parallel()
	r := rand.New(rand.NewPCG(sample.Seed(t), 0))
	for range sample.Size(5, 100) {
		checkCutover(t, r, "kurrentdb", (&kurrentModel{r: r}).advance)
	}
}

func TestImport_KurrentDBRecipe(t *testing.T) {
	t.Parallel()
	for _, program := range []string{"sh", "curl", "jq"} {
		if _, err := exec.LookPath(program); err != nil {
			t.Skip(err)
		}
	}
	m := &kurrentModel{r: rand.New(rand.NewPCG(sample.Seed(t), 0))}
	m.advance()
	_, visible := m.advance()
	server := httptest.NewServer(m)
	defer server.Close()
	recipe := regexp.MustCompile(`(?s)while \[.*> kurrent.ndjson`).FindString(readText(t, "../../examples/kurrentdb/README.md"))
	cmd := exec.Command("sh", "-ec", strings.Join([]string{"KURRENT_LOGIN=a:b", "url=" + server.URL + "/0", recipe}, "\n"))
	cmd.Dir = t.TempDir()
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	f := newTestNode(t)
	f.succeeds(t, "", "import", "--from", "kurrentdb", filepath.Join(cmd.Dir, "kurrent.ndjson"))
	if got, want := streamContents(f.stored(t)), streamContents(visible); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}
