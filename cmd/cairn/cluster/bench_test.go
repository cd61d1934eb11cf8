package cluster

import (
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"cairn/cmd/cairn/cli"
	"cairn/event"
)

func TestBenchFlags_Loads(t *testing.T) {
	cmd := NewBench(&cli.App{})
	f := benchFlags{clients: []int{1, 64, 256}, batch: []int{1, 100}}
	if got, want := f.loads(cmd), []load{{1, 1}, {64, 1}, {256, 1}, {1, 100}, {64, 100}, {256, 100}, {8, 100}}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

// The prebuilt bytes are a valid request, and each ID is unique.
func TestBenchRequest(t *testing.T) {
	var bodies []string
	s := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		b, _ := io.ReadAll(r.Body)
		bodies = append(bodies, r.URL.Path+" "+string(b))
	}))
	defer s.Close()
	server, err := benchServer(s.URL, &cli.Target{})
	if err != nil {
		t.Fatal(err)
	}
	r := &benchRequest{server: server, batch: 2, data: benchData(5), nextID: 7}
	for stream := range 2 {
		if err := r.send(t.Context(), stream+1); err != nil {
			t.Fatal(err)
		}
	}
	want := `/v1/streams/bench-000002/events [{"type":"Measured","id":"bench-0000000000000009","data":"012"},` +
		`{"type":"Measured","id":"bench-0000000000000010","data":"012"}]`
	if len(bodies) != 2 || bodies[1] != want {
		t.Errorf("got  %q\nwant %s", bodies, want)
	}
	plain := &benchRequest{server: server, batch: 1, data: benchData(256)}
	plain.prepare(1)
	_, body, _ := strings.Cut(string(plain.bytes), "\r\n\r\n")
	if e, err := event.DecodeNew([]byte(strings.Trim(body, "[]"))); err != nil || len(e.Data) != 256 || e.ID != "" {
		t.Errorf("got %+v, %v", e, err)
	}
}

// The benchmark opens its own connections, which must follow the same routes as the client's.
func TestBenchServer_Route(t *testing.T) {
	for _, c := range []struct {
		advertised string
		shared     bool
		want       string
	}{
		{"db1:7070", false, "127.0.0.2:7070 as db1"},
		{"127.0.0.2:7070", false, "127.0.0.2:7070 as db1"},
		{"db2:7070", false, "db2:7070 as db2"},
		{"db2:7070", true, "db2:7070 as db1"},
	} {
		to := &cli.Target{}
		to.Certify(cli.CertifiedNode{Listen: "127.0.0.2:7070", Name: "db1", Shared: c.shared})
		s, err := benchServer("https://"+c.advertised, to)
		if err != nil {
			t.Fatal(err)
		}
		if got := s.Address + " as " + s.TLS.ServerName; got != c.want {
			t.Errorf("%s: got %s, want %s", c.advertised, got, c.want)
		}
	}
}
