package main

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"sync/atomic"
	"syscall"
	"time"

	"cairn/bench/local"
	"cairn/bench/measure"
)

// archivePlace is the bucket of feature/archive/s3server/serve.
const archivePlace = "s3://archive"

// bucket is an S3 server on this machine, behind a proxy that delays and counts requests.
type bucket struct {
	server   *local.Node
	proxy    *http.Server
	requests atomic.Int64
	lastPut  atomic.Int64 // when the last upload began or ended, in nanoseconds
}

// startBucket starts the server and configures child processes to use it.
func startBucket(ctx context.Context, s *restoreSettings) (b *bucket, err error) {
	b = &bucket{}
	if b.server, err = local.NewNode("s3", s.dir, s.dir); err != nil {
		return nil, err
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	on := &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
		r.SetURL(&url.URL{Scheme: "http", Host: b.server.Client})
		r.Out.Host = r.In.Host // the signature covers the host
	}}
	b.proxy = &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		b.requests.Add(1)
		if r.Method == http.MethodPut {
			b.lastPut.Store(time.Now().UnixNano())
			defer func() { b.lastPut.Store(time.Now().UnixNano()) }()
		}
		if measure.Sleep(r.Context(), s.delay) == nil {
			on.ServeHTTP(w, r)
		}
	})}
	go func() { _ = b.proxy.Serve(l) }() // until close
	for name, value := range map[string]string{
		"AWS_ENDPOINT_URL": "http://" + l.Addr().String(), "AWS_ACCESS_KEY_ID": "test", "AWS_SECRET_ACCESS_KEY": "test-secret", "AWS_REGION": "us-east-1",
		"AWS_EC2_METADATA_DISABLED": "true", "AWS_CONFIG_FILE": os.DevNull, "AWS_SHARED_CREDENTIALS_FILE": os.DevNull, "NO_PROXY": "127.0.0.1",
	} {
		err = errors.Join(err, os.Setenv(name, value))
	}
	if err == nil {
		err = b.server.Start(s.s3, b.server.Dir, b.server.Client)
	}
	if err == nil {
		err = local.Await(ctx, readyLimit, []*local.Node{b.server}, func(ctx context.Context) error {
			_, err := request(ctx, b.server, "GET", "/healthz", nil, 200)
			return err
		})
	}
	if err != nil {
		b.close()
		return nil, err
	}
	return b, nil
}

func (b *bucket) close() {
	_ = b.proxy.Close() // nothing is sent any more
	local.End(syscall.SIGTERM, b.server)
}
