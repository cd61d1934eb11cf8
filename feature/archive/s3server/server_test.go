package s3server

import (
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/versity/versitygw/auth"

	"cairn/internal/testutil/testbin"
	"cairn/internal/testutil/testnode"
)

// All tests share one S3 server.
var (
	endpoint string
	files    string
	program  string // cairn-node
	accounts auth.IAMService
)

func TestMain(m *testing.M) { os.Exit(testMain(m)) }

func testMain(m *testing.M) int {
	dir, err := os.MkdirTemp("", "cairn-s3-test-")
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	defer os.RemoveAll(dir)
	files, program = filepath.Join(dir, "server"), filepath.Join(dir, "cairn-node")
	if err := errors.Join(os.Mkdir(files, 0o700), testbin.Node(program)); err != nil { // build first, because the server changes the working directory
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	for name, value := range map[string]string{
		"AWS_ACCESS_KEY_ID": "test", "AWS_SECRET_ACCESS_KEY": "test-secret", "AWS_REGION": "us-east-1", "AWS_EC2_METADATA_DISABLED": "true",
		"AWS_CONFIG_FILE": os.DevNull, "AWS_SHARED_CREDENTIALS_FILE": os.DevNull, "NO_PROXY": "127.0.0.1",
	} {
		if err := os.Setenv(name, value); err != nil {
			fmt.Fprintln(os.Stderr, err)
			return 1
		}
	}
	return m.Run()
}

// serve starts the server with the first test. There can be only one in a process.
var serve = sync.OnceValue(func() (err error) {
	accounts, err = Start(files, strings.TrimPrefix(endpoint, "http://"))
	return err
})

// proxy forwards requests to the server and injects faults.
type proxy struct {
	*httptest.Server
	// fault selects the fault for a request: "late" delays it, "half" truncates the request or response body, "503" and "412"
	// return that status, and "lost" drops the response. An empty result or a nil function injects no fault.
	fault atomic.Pointer[func(*http.Request) string]
}

// newProxy creates a versioned bucket behind a proxy, and configures this process and its children to use the proxy.
func newProxy(t *testing.T, bucket string) *proxy {
	t.Helper()
	if endpoint == "" {
		endpoint = "http://" + testnode.FreeAddress(t)
	}
	if err := serve(); err != nil {
		t.Fatal(err)
	}
	to, err := url.Parse(endpoint)
	if err != nil {
		t.Fatal(err)
	}
	p := &proxy{}
	on := &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
		r.SetURL(to)
		r.Out.Host = r.In.Host // the signature covers the host
	}, ErrorHandler: func(http.ResponseWriter, *http.Request, error) { panic(http.ErrAbortHandler) }}
	p.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		what := ""
		if fault := p.fault.Load(); fault != nil {
			what = (*fault)(r)
		}
		switch what {
		case "late":
			time.Sleep(20 * time.Millisecond)
		case "half":
			if r.Method == http.MethodPut {
				_, _ = io.CopyN(io.Discard, r.Body, r.ContentLength/2)
				panic(http.ErrAbortHandler)
			}
			got := httptest.NewRecorder()
			on.ServeHTTP(got, r)
			w.Header().Set("Content-Length", fmt.Sprint(got.Body.Len()))
			w.WriteHeader(got.Code)
			_, _ = w.Write(got.Body.Bytes()[:got.Body.Len()/2])
			panic(http.ErrAbortHandler)
		case "503":
			http.Error(w, "slow down", http.StatusServiceUnavailable)
			return
		case "412":
			http.Error(w, "", http.StatusPreconditionFailed)
			return
		case "lost":
			on.ServeHTTP(httptest.NewRecorder(), r)
			panic(http.ErrAbortHandler)
		}
		on.ServeHTTP(w, r)
	}))
	p.Config.ErrorLog = nil
	t.Cleanup(p.Close)
	t.Setenv("AWS_ENDPOINT_URL", p.URL)
	makeBucket(t, bucket)
	return p
}

// fail injects a random fault into one in oneIn requests.
func (p *proxy) fail(random *rand.Rand, oneIn int) {
	var mu sync.Mutex
	fault := func(r *http.Request) string {
		mu.Lock()
		defer mu.Unlock()
		if random.IntN(oneIn) > 0 {
			return ""
		}
		kinds := []string{"late", "half", "503", "lost"}
		if r.Method == http.MethodPut {
			kinds = append(kinds, "412")
		}
		return kinds[random.IntN(len(kinds))]
	}
	p.fault.Store(&fault)
}

// hasText returns the path of a server file that contains text, or "" if there is none.
func hasText(t *testing.T, text string) (found string) {
	t.Helper()
	err := filepath.WalkDir(files, func(path string, d os.DirEntry, err error) error {
		if err != nil || !d.Type().IsRegular() {
			return nil // it is gone, or a directory
		}
		b, err := os.ReadFile(path)
		if err == nil && strings.Contains(string(b), text) {
			found = path
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return found
}
