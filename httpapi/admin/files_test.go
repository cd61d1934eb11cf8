package admin_test

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"path"
	"strings"
	"sync"
	"testing"
	"time"

	"cairn/client/api"
	"cairn/cluster"
	"cairn/httpapi"
	"cairn/httpapi/admin"
	"cairn/httpapi/apitest"
	"cairn/httpapi/request"
	"cairn/internal/testutil/eventually"
)

// segment returns the contents of the node's only segment.
func segment(f *apitest.Node, t testing.TB) []byte {
	t.Helper()
	file, size, err := f.Machine.Storage().OpenSegment(apitest.FirstSegment)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	b := make([]byte, size)
	if _, err := file.ReadAt(b, 0); err != nil && err != io.EOF {
		t.Fatal(err)
	}
	return b
}

func TestFiles_List(t *testing.T) {
	ts := apitest.ServeFiles(t, 0)
	a := ts.Get("/v1/segments")
	var list api.LogFiles
	if err := json.Unmarshal([]byte(a.Body), &list); err != nil || a.Status != 200 {
		t.Fatalf("%d %s, %v", a.Status, a.Body, err)
	}
	want := api.SegmentFile{Name: apitest.FirstSegment, Base: 1, Last: 3, Size: int64(len(segment(ts.Store, t)))}
	if list.Log != apitest.LogID || list.Position != 3 || len(list.Segments) != 1 || list.Segments[0] != want || len(list.EndHash) != 64 {
		t.Errorf("list is %+v", list)
	}
	if strings.Contains(a.Body, `"hash"`) {
		t.Errorf("%s names a hash of what is not sealed", a.Body)
	}
	if a.Header.Get("Cairn-Position") != "3" || a.Header.Get("Cairn-Log") != apitest.LogID {
		t.Errorf("header %v", a.Header)
	}
	// Like any read, the listing is linearizable.
	ts.Store.Set(func() { ts.Store.Indexed = cluster.ErrNoLeader })
	if a := ts.Get("/v1/segments"); a.Status != 503 {
		t.Errorf("without a leader: %d %s", a.Status, a.Body)
	}
	if a := ts.Get("/v1/segments?consistency=local"); a.Status != 200 {
		t.Errorf("local: %d %s", a.Status, a.Body)
	}
	if a := ts.Get("/v1/segments?consistency=local&min_position=9&timeout=1ms"); a.Status != 503 {
		t.Errorf("a position that is not here: %d %s", a.Status, a.Body)
	}
}

// Reads log segments and snapshot state files, in full and by range.
func TestFiles_Read(t *testing.T) {
	ts := apitest.ServeFiles(t, 0)
	statePath, state := ts.StateFile(t)
	for path, contents := range map[string]string{"/v1/segments/" + apitest.FirstSegment: string(segment(ts.Store, t)), statePath: state} {
		size := len(contents)
		part := func(from, to int) string { return fmt.Sprintf("bytes %d-%d/%d", from, to, size) }
		none := fmt.Sprintf("bytes */%d", size)
		for _, tt := range []struct {
			ranges, body, contentRange string
			status                     int
		}{
			{"", contents, "", 200},
			{"bytes=0-3", contents[:4], part(0, 3), 206},
			{"bytes=4-6", contents[4:7], part(4, 6), 206},
			{"bytes=9-9", contents[9:10], part(9, 9), 206},
			{"bytes=7-", contents[7:], part(7, size-1), 206},
			{"bytes=7-1000000", contents[7:], part(7, size-1), 206},
			{"bytes=-2", contents[size-2:], part(size-2, size-1), 206},
			{"bytes=-1000000", contents, part(0, size-1), 206},
			{fmt.Sprintf("bytes=%d-", size), "", none, 416},
			{"bytes=1000000-1000020", "", none, 416},
			{"bytes=5-4", "", "", 416},
			{"bytes=x", "", "", 416},
			{"furlongs=1-2", "", "", 416},
		} {
			var headers []string
			if tt.ranges != "" {
				headers = []string{"Range: " + tt.ranges}
			}
			a := ts.Get(path, headers...)
			if a.Status != tt.status || a.Header.Get("Content-Range") != tt.contentRange {
				t.Errorf("%s, %s: %d, range %q", path, tt.ranges, a.Status, a.Header.Get("Content-Range"))
			}
			if a.Status == 416 {
				if err := isProblem(a, api.CodeInvalidRequest); err != "" {
					t.Errorf("%s, %s: %s", path, tt.ranges, err)
				}
				continue
			}
			if a.Body != tt.body || a.Header.Get("Content-Type") != "application/octet-stream" || a.Header.Get("Accept-Ranges") != "bytes" {
				t.Errorf("%s, %s: %q, %v", path, tt.ranges, a.Body, a.Header)
			}
		}
		a := ts.Do("HEAD", path, "")
		if a.Status != 200 || a.Header.Get("Content-Length") != fmt.Sprint(size) || a.Body != "" {
			t.Errorf("HEAD %s: %d, %v", path, a.Status, a.Header)
		}
		if a := ts.Do("HEAD", path, "", "Range: bytes=1000000-"); a.Status != 416 {
			t.Errorf("HEAD %s beyond the end: %d", path, a.Status)
		}
		if a := ts.Get(path, "Range: bytes=0-1,8-9"); a.Status != 206 || !strings.HasPrefix(a.Header.Get("Content-Type"), "multipart/byteranges") {
			t.Errorf("two ranges: %d, %v", a.Status, a.Header)
		}
	}
}

// isProblem describes how a response differs from the problem document for code.
func isProblem(a apitest.Answer, code request.Code) string {
	var p struct {
		Type   string
		Status int
	}
	if a.Header.Get("Content-Type") != "application/problem+json" {
		return "type " + a.Header.Get("Content-Type")
	}
	if err := json.Unmarshal([]byte(a.Body), &p); err != nil || p.Status != a.Status || p.Type != "urn:cairn:error:"+string(code) {
		return a.Body
	}
	return ""
}

func TestFiles_Rejected(t *testing.T) {
	ts := apitest.ServeFiles(t, 0)
	state, _ := ts.StateFile(t)
	files := strings.TrimSuffix(state, path.Base(state))
	for target, code := range map[string]request.Code{
		"/v1/segments/none":                                                api.CodeNotFound,
		"/v1/segments/..":                                                  api.CodeNotFound,
		"/v1/segments/%2e%2e":                                              api.CodeNotFound,
		"/v1/segments/..%2F..%2FCURRENT":                                   api.CodeNotFound,
		"/v1/segments/%2Fetc%2Fpasswd":                                     api.CodeNotFound,
		"/v1/segments/%00":                                                 api.CodeNotFound,
		"/v1/segments/":                                                    api.CodeNotFound,
		"/v1/segments/../segments/" + apitest.FirstSegment:                 api.CodeNotFound, // paths are not normalized
		"/v1/segments/" + apitest.FirstSegment + "/":                       api.CodeNotFound,
		"/v1/segments/" + apitest.FirstSegment + "?x=1":                    api.CodeInvalidRequest,
		"/v1/segments/" + apitest.FirstSegment + "?min_position=1":         api.CodeInvalidRequest,
		"/v1/segments?limit=0":                                             api.CodeInvalidRequest,
		files + "none":                                                     api.CodeNotFound,
		files + "..%2FMANIFEST":                                            api.CodeNotFound,
		"/v1/snapshots/old/state/" + path.Base(state):                      api.CodeNotFound,
		strings.Replace(state, "/v1/snapshots/", "/v1/snapshots/..%2F", 1): api.CodeNotFound,
		state + "?offset=10":                                               api.CodeInvalidRequest,
		"/v1/snapshots":                                                    api.CodeMethodNotAllowed,
	} {
		a := ts.Get(target)
		if err := isProblem(a, code); err != "" {
			t.Errorf("%s: %d %s, want %s", target, a.Status, err, code)
		}
	}
	if a := ts.Post("/v1/segments/"+apitest.FirstSegment, ""); a.Status != 405 || a.Header.Get("Allow") != "GET, HEAD" {
		t.Errorf("POST: %d, %v", a.Status, a.Header)
	}
}

func TestFiles_TakeSnapshot(t *testing.T) {
	ts := apitest.ServeFiles(t, 0)
	a := ts.Post("/v1/snapshots", "")
	var info admin.SnapshotInfo
	if err := json.Unmarshal([]byte(a.Body), &info); err != nil || a.Status != 201 || info.ID == "" || info.Index != 3 || info.Position != 3 || info.Bytes == 0 {
		t.Errorf("%d %s, %v", a.Status, a.Body, err)
	}
	if again := ts.Post("/v1/snapshots", ""); again.Body != a.Body { // no entries since the first snapshot
		t.Errorf("%s, and then %s", a.Body, again.Body)
	}
	if a.Header.Get("Cairn-Position") != "3" {
		t.Errorf("header %v", a.Header)
	}
	// Requests that a cross-site page could send without a preflight are rejected.
	for _, headers := range [][]string{nil, {"Content-Type: text/plain"}, {"Content-Type: application/x-www-form-urlencoded"}} {
		a := ts.Do("POST", "/v1/snapshots", "", headers...)
		if err := isProblem(a, api.CodeMediaType); err != "" || a.Status != 415 {
			t.Errorf("%v: %d %s", headers, a.Status, err)
		}
	}
	if a := ts.Post("/v1/snapshots?x=1", ""); a.Status != 400 {
		t.Errorf("a parameter: %d %s", a.Status, a.Body)
	}
}

// All downloads share one rate limit, which is lowered while appends wait for the disk.
func TestFiles_Rate(t *testing.T) {
	t.Run("quiet", func(t *testing.T) { testFileRate(t, 1) })
	t.Run("busy", func(t *testing.T) { testFileRate(t, 8) })
}

// testFileRate downloads two files at a combined rate of 2 MiB/s.
func testFileRate(t *testing.T, patience int) {
	const rate, readers = 2 << 20, 2
	ts := apitest.ServeFiles(t, 384<<10, func(o *httpapi.Options) {
		o.FileRate, o.Patience = int64(rate*patience), func() int { return patience }
	})
	size := len(segment(ts.Store, t))
	begun := time.Now()
	var reading sync.WaitGroup
	for range readers {
		reading.Go(func() {
			if a := ts.Get("/v1/segments/" + apitest.FirstSegment); len(a.Body) != size {
				t.Errorf("%d of %d bytes", len(a.Body), size)
			}
		})
	}
	reading.Wait()
	// The first chunk is not throttled.
	least := time.Duration(float64(readers*size-256<<10) / rate * float64(time.Second))
	if took := time.Since(begun); took < least*9/10 {
		t.Errorf("%d bytes took %s, at %d a second at least %s are due", readers*size, took, rate, least)
	}
}

// A download above the concurrency limit is rejected, and a client that disconnects frees its slot.
func TestFiles_DisconnectFreesSlot(t *testing.T) {
	ts := apitest.ServeFiles(t, 8<<20, func(o *httpapi.Options) { o.FileRate, o.MaxStreams = 64<<10, 1 })
	resp, err := http.Get(ts.URL + "/v1/segments/" + apitest.FirstSegment)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := io.ReadFull(resp.Body, make([]byte, 1000)); err != nil {
		t.Fatal(err)
	}
	if a := ts.Get("/v1/segments/" + apitest.FirstSegment); a.Status != 503 {
		t.Errorf("a second reader: %d", a.Status)
	}
	_ = resp.Body.Close()
	eventually.True(t, "the first reader is served no longer", func() bool { return ts.Get("/v1/segments/"+apitest.FirstSegment, "Range: bytes=0-9").Status == 206 })
}
