package archive

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"cairn/internal/watchdog"
)

// slowLine simulates a server with one file behind a link that transfers one piece per second.
type slowLine struct {
	file  []byte
	stops int // the number of pieces after which the link stalls; zero means never
}

const piece = 64 << 10

func (l *slowLine) RoundTrip(r *http.Request) (*http.Response, error) {
	answer := &http.Response{StatusCode: http.StatusOK, Header: http.Header{"Last-Modified": {time.Now().UTC().Format(http.TimeFormat)}}, Body: http.NoBody, Request: r}
	if r.Method == http.MethodGet {
		answer.ContentLength = int64(len(l.file))
		answer.Body = io.NopCloser(&slowReader{Reader: bytes.NewReader(l.file), ctx: r.Context(), left: l.stops})
		return answer, nil
	}
	file, err := io.ReadAll(&slowReader{Reader: r.Body, ctx: r.Context(), left: l.stops})
	if err != nil {
		return nil, err
	}
	l.file = file
	return answer, nil
}

type slowReader struct {
	io.Reader
	ctx  context.Context
	left int
}

func (s *slowReader) Read(p []byte) (int, error) {
	pause := time.Second
	if s.left--; s.left == 0 {
		pause = 24 * time.Hour
	}
	select {
	case <-time.After(pause):
		return s.Reader.Read(p[:min(len(p), piece)])
	case <-s.ctx.Done():
		return 0, s.ctx.Err()
	}
}

func slowBucket(t *testing.T, l *slowLine) *Bucket {
	t.Helper()
	o := &minio.Options{Creds: credentials.NewStaticV4("test", "test-secret", ""), Region: "us-east-1", Transport: l, MaxRetries: bucketTries}
	client, err := minio.New("s3.test", o)
	if err != nil {
		t.Fatal(err)
	}
	return &Bucket{client: client, creds: o.Creds, bucket: "bucket"}
}

// A transfer does not time out while it makes progress, and Watch reports that progress.
func TestBucket_SlowLink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		begun := time.Now()
		last, longest := begun, time.Duration(0)
		store := Watch(slowBucket(t, &slowLine{}))
		ctx := watchdog.With(t.Context(), func() {
			longest = max(longest, time.Since(last))
			last = time.Now()
		})
		data := bytes.Repeat([]byte("0123456789abcdef"), 1<<20)
		if err := store.Put(ctx, "a", bytes.NewReader(data), true); err != nil {
			t.Fatal(err)
		}
		if longest > 10*time.Second || time.Since(begun) < 4*time.Minute {
			t.Errorf("nothing was told for %s of %s", longest, time.Since(begun))
		}
		begun = time.Now()
		got, err := store.Get(ctx, "a", 0, maxFile)
		if err != nil || !bytes.Equal(got, data) || time.Since(begun) < 4*time.Minute {
			t.Errorf("got %d bytes in %s, %v", len(got), time.Since(begun), err)
		}
		if longest > 10*time.Second {
			t.Errorf("the download reported no progress for %s, want at most 10s", longest)
		}
	})
}

// A request that stops making progress fails with ErrIdle. For a PUT, the outcome is unknown.
func TestBucket_StalledLink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		line := &slowLine{file: make([]byte, 100*piece), stops: 50}
		store := slowBucket(t, line)
		for name, call := range map[string]func() error{
			"get": func() error {
				_, err := store.Get(t.Context(), "a", 0, maxFile)
				return err
			},
			"put": func() error { return store.Put(t.Context(), "a", bytes.NewReader(make([]byte, 100*piece)), true) },
		} {
			begun := time.Now()
			if err := call(); !errors.Is(err, ErrIdle) || errors.Is(err, ErrUnknown) != (name == "put") {
				t.Errorf("%s: %v", name, err)
			}
			if took := time.Since(begun); took < idleTime || took > idleTime+time.Minute {
				t.Errorf("%s ended after %s", name, took)
			}
		}
	})
}
