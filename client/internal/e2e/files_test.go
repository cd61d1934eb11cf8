package e2e

import (
	"cmp"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"reflect"
	"slices"
	"strings"
	"testing"

	"cairn/client"
	"cairn/client/internal/clienttest"
	"cairn/snapshot"
)

func newFiles(t *testing.T, node string) *client.Files {
	t.Helper()
	transport := &http.Transport{}
	t.Cleanup(transport.CloseIdleConnections)
	f, err := client.NewFiles(node, transport)
	if err != nil {
		t.Fatal(err)
	}
	return f
}

func TestFiles_Ranges(t *testing.T) {
	node := newNode(t)
	addMany(node, 3)
	if err := node.Snapshot(t.Context()); err != nil {
		t.Fatal(err)
	}
	meta, manifest, err := node.Snapshots.Newest()
	if err != nil {
		t.Fatal(err)
	}
	largest := slices.MaxFunc(manifest.StateFiles, func(a, b snapshot.File) int { return cmp.Compare(a.Size, b.Size) })
	f := newFiles(t, node.URL)
	list, err := f.Log(clienttest.Context(t))
	if err != nil {
		t.Fatal(err)
	}
	segment := list.Segments[0].Name
	for path, open := range map[string]func(offset, end int64) (io.ReadCloser, error){
		"/v1/segments/" + segment: func(offset, end int64) (io.ReadCloser, error) {
			return f.Segment(clienttest.Context(t), segment, offset, end)
		},
		"/v1/snapshots/" + meta.ID + "/state/" + largest.Name: func(offset, end int64) (io.ReadCloser, error) {
			return f.State(clienttest.Context(t), meta.ID, largest.Name, offset, end)
		},
	} {
		contents := ask(node, httptest.NewRequest("GET", node.URL+path, nil)).Body.String()
		size := int64(len(contents))
		for _, tt := range []struct{ offset, end, asked int64 }{
			{0, size, 1}, {0, 1, 1}, {5, 9, 1}, {size - 1, size, 1},
			{7, 7, 0}, {size, size, 0}, // empty ranges need no request
			{10, size + 99, 1}, // the file is shorter; the caller has to check the length
		} {
			before := len(node.Requests(path))
			body, err := open(tt.offset, tt.end)
			if err != nil {
				t.Fatalf("%s %d-%d: %v", path, tt.offset, tt.end, err)
			}
			got, err := io.ReadAll(body)
			if err != nil || string(got) != contents[tt.offset:min(tt.end, size)] {
				t.Errorf("%s %d-%d: %d bytes, %v", path, tt.offset, tt.end, len(got), err)
			}
			if err := body.Close(); err != nil {
				t.Error(err)
			}
			if asked := len(node.Requests(path)) - before; asked != int(tt.asked) {
				t.Errorf("%s %d-%d: %d requests", path, tt.offset, tt.end, asked)
			}
		}
	}
}

func TestFiles_Log(t *testing.T) {
	node := newNode(t)
	addMany(node, 4)
	node.Restore(otherLog, 5) // starts a new segment
	addMany(node, 1)
	files, err := newFiles(t, node.URL).Log(clienttest.Context(t))
	if err != nil || files.Log != otherLog || files.Position != 7 || len(files.Segments) != 2 {
		t.Fatalf("got %+v, %v", files, err)
	}
	if first, last := files.Segments[0], files.Segments[1]; first.Base != 1 || first.Last != 5 || len(first.Hash) != 64 || last.Base != 6 || last.Last != 7 || last.Size == 0 || last.Hash != "" {
		t.Errorf("got %+v", files.Segments)
	}
	if local, err := newFiles(t, node.URL).LocalLog(clienttest.Context(t)); err != nil || !reflect.DeepEqual(local, files) {
		t.Errorf("got %+v, %v", local, err)
	}
	if got := node.Requests(""); !slices.Equal(got, []string{"GET /v1/segments", "GET /v1/segments?consistency=local"}) {
		t.Errorf("requests %q", got)
	}
}

// A rejected download returns a *Problem, even if a proxy rejected it. A response that does not match the request is an error.
func TestFiles_Rejected(t *testing.T) {
	node := newNode(t)
	f := newFiles(t, node.URL)
	_, err := f.Segment(clienttest.Context(t), "a/b c", 0, 3)
	var p *client.Problem
	if !errors.As(err, &p) || p.Code != client.CodeNotFound || p.Status != 404 {
		t.Errorf("a missing segment: %v", err)
	}
	if _, err := f.State(clienttest.Context(t), "1-2/3", "x?y", 0, 3); !client.IsNotFound(err) {
		t.Errorf("a missing snapshot: %v", err)
	}
	if got := node.Requests(""); !slices.Equal(got, []string{"GET /v1/segments/a%2Fb%20c", "GET /v1/snapshots/1-2%2F3/state/x%3Fy"}) {
		t.Errorf("requests %q", got)
	}
	if _, err := f.Segment(clienttest.Context(t), "00000000000000000001.seg", 1<<30, 1<<30+4); !errors.As(err, &p) || p.Status != 416 {
		t.Errorf("beyond the end: %v", err)
	}
	whole := newFiles(t, clienttest.Serve(t, func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, clienttest.FileContents) }))
	if _, err := whole.Segment(clienttest.Context(t), "x", 3, 5); err == nil || !strings.Contains(err.Error(), "200") {
		t.Errorf("a node that ignores the range: %v", err)
	}
	if _, err := newFiles(t, deadNode(t)).Segment(clienttest.Context(t), "x", 3, 5); err == nil {
		t.Error("no error without a server")
	}
	bad := newFiles(t, clienttest.Serve(t, func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "<html>") }))
	if _, err := bad.Log(clienttest.Context(t)); err == nil {
		t.Error("HTML was accepted as a list of files")
	}
	if _, err := client.NewFiles("not a url\x00", nil); err == nil {
		t.Error("a wrong address was accepted")
	}
}

// A connection that breaks, and a file that ends too early, are errors.
func TestFiles_BrokenConnection(t *testing.T) {
	f := newFiles(t, clienttest.Serve(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Length", "10")
		w.WriteHeader(http.StatusPartialContent)
		_, _ = io.WriteString(w, "01234")
		_ = http.NewResponseController(w).Flush()
		clienttest.Abort()
	}))
	body, err := f.Segment(clienttest.Context(t), "x", 0, 10)
	if err != nil {
		t.Fatal(err)
	}
	defer body.Close()
	if got, err := io.ReadAll(body); err == nil || string(got) != "01234" {
		t.Errorf("read %q, %v", got, err)
	}
}
