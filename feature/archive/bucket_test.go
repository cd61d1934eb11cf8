package archive

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// signedBucket is serveBucket with credentials.
func signedBucket(t *testing.T, handler http.HandlerFunc) *Bucket {
	t.Helper()
	b := serveBucket(t, handler)
	t.Setenv("AWS_ACCESS_KEY_ID", "test")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "test-secret")
	return b
}

func refuse(w http.ResponseWriter, status int, code string) {
	w.WriteHeader(status)
	if code != "" {
		fmt.Fprintf(w, "<Error><Code>%s</Code><Message>refused</Message></Error>", code)
	}
}

func everything(string) bool { return true }

// The outcome of a PUT is unknown whenever it may still arrive, even if a second one would succeed.
func TestBucket_PutMayArrive(t *testing.T) {
	for name, c := range map[string]struct {
		status       int // for the first request; zero aborts the connection
		code         string
		fails, later bool
	}{
		"cut off":           {0, "", true, true},
		"bad gateway":       {http.StatusBadGateway, "", true, true},
		"gateway away":      {http.StatusServiceUnavailable, "", true, true},
		"gateway timeout":   {http.StatusGatewayTimeout, "", true, true},
		"no right":          {http.StatusForbidden, "AccessDenied", true, false},
		"too fast":          {http.StatusServiceUnavailable, "SlowDown", false, false},
		"unknown condition": {http.StatusBadRequest, "NotImplemented", false, false},
	} {
		t.Run(name, func(t *testing.T) {
			var asked atomic.Bool
			b := signedBucket(t, func(w http.ResponseWriter, r *http.Request) {
				_, _ = io.Copy(io.Discard, r.Body)
				switch {
				case asked.Swap(true):
				case c.status == 0:
					panic(http.ErrAbortHandler)
				default:
					refuse(w, c.status, c.code)
				}
			})
			if err := b.Put(t.Context(), "a", strings.NewReader("text"), true); (err != nil) != c.fails || errors.Is(err, ErrUnknown) != c.later {
				t.Errorf("got %v", err)
			}
		})
	}
	t.Run("no connection", func(t *testing.T) {
		signedBucket(t, nil)
		closed := httptest.NewServer(nil)
		closed.Close()
		t.Setenv("AWS_ENDPOINT_URL", closed.URL)
		b, err := NewBucket("s3://backup")
		if err != nil {
			t.Fatal(err)
		}
		if err := b.Put(t.Context(), "a", strings.NewReader("text"), true); err == nil || errors.Is(err, ErrUnknown) {
			t.Errorf("got %v", err)
		}
	})
}

// A cancelled listing returns an error, not an empty result.
func TestBucket_CancelledList(t *testing.T) {
	b := signedBucket(t, func(http.ResponseWriter, *http.Request) {})
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := b.List(ctx, "a/"); !errors.Is(err, context.Canceled) {
		t.Errorf("List: %v", err)
	}
	if err := b.Purge(ctx, "a/", everything); !errors.Is(err, context.Canceled) {
		t.Errorf("Purge: %v", err)
	}
}

// If a locked version cannot be deleted, the error includes its retention date, whichever HTTP status the store returns.
func TestBucket_Locked(t *testing.T) {
	until := time.Now().Add(time.Hour).UTC().Truncate(time.Second)
	for status, code := range map[int]string{http.StatusForbidden: "AccessDenied", http.StatusBadRequest: "InvalidRequest"} {
		b := signedBucket(t, func(w http.ResponseWriter, r *http.Request) {
			switch query := r.URL.Query(); {
			case query.Has("versions"):
				fmt.Fprint(w, `<ListVersionsResult><DeleteMarker><Key>a/1</Key><VersionId>m</VersionId><IsLatest>true</IsLatest></DeleteMarker>
					<Version><Key>a/1</Key><VersionId>v</VersionId><IsLatest>false</IsLatest></Version></ListVersionsResult>`)
			case query.Get("versionId") != "v":
				t.Errorf("%s of %q, which hides the locked version", r.Method, query.Get("versionId"))
			case query.Has("retention"):
				fmt.Fprintf(w, "<Retention><RetainUntilDate>%s</RetainUntilDate></Retention>", until.Format(time.RFC3339))
			default:
				refuse(w, status, code)
			}
		})
		if err := b.Purge(t.Context(), "a/", everything); !KeptUntil(err).Equal(until) {
			t.Errorf("status %d: %v", status, err)
		}
	}
}

// Google Cloud Storage has its own paged format for listing versions (generations), and returns 404 for deleting a missing
// object.
func TestBucket_Google(t *testing.T) {
	page := func(head string, versions ...string) string {
		text := `<ListBucketResult xmlns="http://doc.s3.amazonaws.com/2006-03-01"><Name>backup</Name><Prefix>a/</Prefix><Marker></Marker>` + head
		for _, v := range versions {
			has := strings.Fields(v)
			text += fmt.Sprintf("<Version><Key>%s</Key><Generation>%s</Generation><IsLatest>%s</IsLatest></Version>", has[0], has[1], has[2])
		}
		return text + "</ListBucketResult>"
	}
	var mu sync.Mutex
	var deleted []string
	b := signedBucket(t, func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		switch query := r.URL.Query(); {
		case r.Method == http.MethodDelete && !query.Has("generation"):
			refuse(w, http.StatusNotFound, "NoSuchKey")
		case r.Method == http.MethodDelete:
			deleted = append(deleted, r.URL.Path+" "+query.Get("generation"))
			w.WriteHeader(http.StatusNoContent)
		case query.Get("marker") == "a/1" && query.Get("generation-marker") == "11":
			fmt.Fprint(w, page("<IsTruncated>false</IsTruncated>", "a/1 12 false", "a/1 13 true", "a/other 14 false"))
		default:
			fmt.Fprint(w, page("<NextMarker>a/1</NextMarker><NextGenerationMarker>11</NextGenerationMarker><IsTruncated>true</IsTruncated>", "a/1 11 false"))
		}
	})
	if err := errors.Join(b.Purge(t.Context(), "a/", func(name string) bool { return name == "a/1" }), b.Delete(t.Context(), "a/gone")); err != nil {
		t.Fatal(err)
	}
	mu.Lock()
	defer mu.Unlock()
	if want := []string{"/backup/a/1 11", "/backup/a/1 12"}; !slices.Equal(deleted, want) {
		t.Errorf("deleted %q, want %q", deleted, want)
	}
}

// A wrong endpoint can answer a listing with status 200 and another document. That must not count as an empty archive, because
// empty nodes would then start a new log.
func TestBucket_NotAListing(t *testing.T) {
	for body, isListing := range map[string]bool{
		`<?xml version="1.0"?><ListAllMyBucketsResult><Buckets/></ListAllMyBucketsResult>`: false,
		`<!DOCTYPE html><html><body>Sign in</body></html>`:                                 false,
		`<Error><Code>InternalError</Code></Error>`:                                        false,
		`<?xml version="1.0"?><ListBucketResult/>`:                                         true,
		`<ListObjectsV2Output/>`:                                                           true,
	} {
		b := signedBucket(t, func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, body) })
		_, err := b.List(t.Context(), "a/")
		if isListing && err != nil {
			t.Errorf("List of %s = %v, want an empty directory", body, err)
		}
		if !isListing && (err == nil || !strings.Contains(err.Error(), "check the endpoint")) {
			t.Errorf("List of %s = %v, want an error that advises checking the endpoint", body, err)
		}
	}
}

func TestBucket_Cold(t *testing.T) {
	b := signedBucket(t, func(w http.ResponseWriter, r *http.Request) {
		if !r.URL.Query().Has("list-type") {
			refuse(w, http.StatusForbidden, "InvalidObjectState")
			return
		}
		fmt.Fprint(w, `<ListBucketResult><Contents><Key>a/1</Key><StorageClass>DEEP_ARCHIVE</StorageClass></Contents>
			<Contents><Key>a/2</Key><StorageClass>GLACIER_IR</StorageClass></Contents></ListBucketResult>`)
	})
	if files, err := b.List(t.Context(), "a/"); err != nil || len(files) != 2 || !files[0].Cold || files[1].Cold {
		t.Errorf("%+v, %v", files, err)
	}
	if _, err := b.Get(t.Context(), "a/1", 0, 10); !errors.Is(err, ErrCold) {
		t.Errorf("got %v", err)
	}
}
