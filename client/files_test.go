package client

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"cairn/client/internal/clienttest"
)

// silentNode sends the bytes of before, with a pause before each, and then nothing more.
func silentNode(t *testing.T, before string, pause time.Duration) *Files {
	t.Helper()
	f, err := NewFiles("node", clienttest.RoundTripper(func(r *http.Request) (*http.Response, error) {
		if before == "" {
			<-r.Context().Done()
		}
		if err := r.Context().Err(); err != nil {
			return nil, err
		}
		return &http.Response{StatusCode: http.StatusPartialContent, Body: &slowBody{r.Context(), before, pause}}, nil
	}))
	if err != nil {
		t.Fatal(err)
	}
	return f
}

type slowBody struct {
	ctx   context.Context
	left  string
	pause time.Duration
}

func (b *slowBody) Read(p []byte) (int, error) {
	if b.left == "" {
		<-b.ctx.Done()
	}
	time.Sleep(b.pause)
	if err := b.ctx.Err(); err != nil {
		return 0, err
	}
	n := copy(p[:1], b.left)
	b.left = b.left[n:]
	return n, nil
}

func (*slowBody) Close() error { return nil }

// A request fails with a clear error if the node goes silent before or during the response.
func TestFiles_Silent(t *testing.T) { synctest.Test(t, testFilesSilent) }

func testFilesSilent(t *testing.T) {
	f := silentNode(t, "", 0)
	f.idle = 100 * time.Millisecond
	if _, err := f.Segment(clienttest.Context(t), "x", 0, 10); err == nil || !strings.Contains(err.Error(), "sent nothing for 100ms") {
		t.Errorf("no answer: %v", err)
	}
	if _, err := f.Log(clienttest.Context(t)); !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), "sent nothing for 100ms") {
		t.Errorf("no list: %v", err)
	}
	f = silentNode(t, "01234", 0)
	f.idle = 100 * time.Millisecond
	body, err := f.Segment(clienttest.Context(t), "x", 0, 10)
	if err != nil {
		t.Fatal(err)
	}
	defer body.Close()
	// The reader may take any time to process what it has read.
	got := make([]byte, 5)
	if _, err := io.ReadFull(body, got); err != nil || string(got) != "01234" {
		t.Fatalf("read %q, %v", got, err)
	}
	time.Sleep(2 * f.idle)
	if n, err := body.Read(got); n != 0 || err == nil || !strings.Contains(err.Error(), "sent nothing for 100ms") {
		t.Errorf("read %d bytes, %v", n, err)
	}
}

// A slow but steady download does not time out.
func TestFiles_Slow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := silentNode(t, clienttest.FileContents, time.Second)
		f.idle = 2 * time.Second // shorter than the whole download
		body, err := f.Segment(clienttest.Context(t), "x", 0, 16)
		if err != nil {
			t.Fatal(err)
		}
		defer body.Close()
		if got, err := io.ReadAll(io.LimitReader(body, 16)); err != nil || string(got) != clienttest.FileContents {
			t.Errorf("read %q, %v", got, err)
		}
	})
}

func TestFiles_Cancelled(t *testing.T) {
	f := silentNode(t, "01234", 0)
	ctx, cancel := context.WithCancel(clienttest.Context(t))
	body, err := f.Segment(ctx, "x", 0, 10)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := io.ReadFull(body, make([]byte, 5)); err != nil {
		t.Fatal(err)
	}
	cancel()
	if _, err := body.Read(make([]byte, 5)); !errors.Is(err, context.Canceled) {
		t.Errorf("read: %v", err)
	}
	_ = body.Close()
	if _, err := f.Segment(ctx, "x", 0, 10); !errors.Is(err, context.Canceled) {
		t.Errorf("with a context that is done: %v", err)
	}
	// A reader that is closed early ends the request and returns at once.
	body, err = f.Segment(clienttest.Context(t), "x", 0, 10)
	if err != nil {
		t.Fatal(err)
	}
	if err := body.Close(); err != nil {
		t.Errorf("close: %v", err)
	}
	if _, err := body.Read(make([]byte, 1)); err == nil {
		t.Error("read after Close")
	}
}

// A proxy may redirect to another address, such as from http to https.
func TestFiles_Redirected(t *testing.T) {
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Range") != "" {
			w.WriteHeader(http.StatusPartialContent)
		}
		_, _ = io.WriteString(w, `{"log":"l"}`)
	}))
	defer node.Close()
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		http.Redirect(w, r, node.URL+r.URL.Path, http.StatusPermanentRedirect)
	}))
	defer proxy.Close()
	f, err := NewFiles(proxy.URL, nil)
	if err != nil {
		t.Fatal(err)
	}
	if log, err := f.Log(clienttest.Context(t)); err != nil || log.Log != "l" {
		t.Errorf("got %+v, %v", log, err)
	}
	body, err := f.Segment(clienttest.Context(t), "x", 0, 11)
	if err != nil {
		t.Fatal(err)
	}
	defer body.Close()
	if b, err := io.ReadAll(body); err != nil || len(b) != 11 {
		t.Errorf("got %q, %v", b, err)
	}
}
