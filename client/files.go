package client

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"
)

// filesIdle is the idle timeout for file downloads.
const filesIdle = 30 * time.Second

// Files downloads the log and snapshot files of one node. It is used by backups, repairs and nodes that are catching
// up, and is safe for concurrent use.
type Files struct {
	c    *Client
	node string
	idle time.Duration // filesIdle, or shorter in tests
}

// NewFiles returns a reader for the files of the node at an address, such as
// "http://127.0.0.1:7070". If transport is nil, the reader makes its own.
func NewFiles(node string, transport http.RoundTripper) (*Files, error) {
	c, err := New(Config{Nodes: []string{node}, Fixed: true, Transport: transport})
	if err != nil {
		return nil, err
	}
	return c.Files(node)
}

// Files returns a reader for the files of the node at the given address. The reader shares the client's token and
// connections. If all of Config.Nodes use TLS, an address without TLS is an error. Requests fail if the node serves a
// different log than the client expects.
func (c *Client) Files(node string) (*Files, error) {
	base, err := nodeURL(node)
	if err != nil {
		return nil, fmt.Errorf("client: %w", err)
	}
	if !c.nodes.mayAsk(base) {
		return nil, fmt.Errorf("client: %s has no TLS, or is a socket, unlike the client's nodes: %s",
			base, strings.Join(c.nodes.seeds, ", "))
	}
	return &Files{c: c, node: base, idle: filesIdle}, nil
}

// Log lists the segment files of the log. The listing covers everything that was committed before the call.
func (f *Files) Log(ctx context.Context) (LogFiles, error) { return f.log(ctx, "/v1/segments") }

// LocalLog lists the segment files that the node has locally, which may lag behind the committed log. It works without
// a leader.
func (f *Files) LocalLog(ctx context.Context) (LogFiles, error) {
	return f.log(ctx, "/v1/segments?consistency=local")
}

func (f *Files) log(ctx context.Context, target string) (files LogFiles, err error) {
	ctx, cancel := f.bounded(ctx)
	defer cancel()
	a, err := f.c.attempt(ctx, f.node, &call{target: target, log: f.c.history.newest(), limit: 2 * f.idle, redirects: true})
	if err == nil {
		err = a.decode(&files)
	}
	return files, err
}

// bounded applies a timeout to an entire request. The cause wraps context.DeadlineExceeded, because callers may test
// for it.
func (f *Files) bounded(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeoutCause(ctx, f.idle, fmt.Errorf("%s sent nothing for %s: %w", f.node, f.idle, context.DeadlineExceeded))
}

// redirected is a transport that follows redirects, such as a proxy's redirect from http to https. Only Files uses it;
// appends are never redirected.
type redirected struct{ http.RoundTripper }

func (t redirected) RoundTrip(req *http.Request) (*http.Response, error) {
	resp, err := (&http.Client{Transport: t.RoundTripper}).Do(req)
	if wrapped := (*url.Error)(nil); errors.As(err, &wrapped) {
		err = wrapped.Err // callers add the address themselves
	}
	return resp, err
}

// Segment reads the byte range [offset, end) of a segment file. The caller must close the reader. Reading fails if the
// node sends nothing for 30 seconds.
func (f *Files) Segment(ctx context.Context, name string, offset, end int64) (io.ReadCloser, error) {
	body, _, err := f.file(ctx, "/v1/segments/"+url.PathEscape(name), offset, end, "")
	return body, err
}

// packedForm is the Content-Encoding of compressed segment files. newestCodec is the newest compression codec that this
// release can read; nodes decompress files with newer codecs before sending them.
const (
	packedForm  = "x-cairn-packed"
	newestCodec = "3"
)

// StoredSegment reads a whole segment file, whose uncompressed size is size, as the node stores it. If packed is true,
// the body is in a compressed format that only nodes can read.
func (f *Files) StoredSegment(ctx context.Context, name string, size int64) (body io.ReadCloser, packed bool, err error) {
	body, form, err := f.file(ctx, "/v1/segments/"+url.PathEscape(name), 0, size, packedForm)
	return body, form == packedForm, err
}

// State reads a byte range of a state file in one of the node's snapshots, like [Files.Segment].
func (f *Files) State(ctx context.Context, snapshot, name string, offset, end int64) (io.ReadCloser, error) {
	body, _, err := f.file(ctx, "/v1/snapshots/"+url.PathEscape(snapshot)+"/state/"+url.PathEscape(name), offset, end, "")
	return body, err
}

// file reads a byte range of a file. It also returns the Content-Encoding, which is either accept or empty.
func (f *Files) file(ctx context.Context, path string, offset, end int64, accept string) (body io.ReadCloser, encoding string, err error) {
	if offset == end { // HTTP has no empty ranges
		return io.NopCloser(bytes.NewReader(nil)), "", nil
	}
	w := newWire(ctx, f.node, f.idle)
	resp, err := f.open(w, path, offset, end, accept)
	if err != nil {
		w.end()
		return nil, "", f.c.nameProxy(f.node, err)
	}
	w.rest()
	return &fileBody{awaited{w, resp.Body, f.idle}, resp.Body}, resp.Header.Get("Content-Encoding"), nil
}

func (f *Files) open(w *wire, path string, offset, end int64, accept string) (*http.Response, error) {
	req, err := f.c.request(w, http.MethodGet, f.node, path, nil)
	if err != nil {
		return nil, err
	}
	if accept != "" {
		req.Header.Set("Accept-Encoding", accept)
		req.Header.Set("Cairn-Codec", newestCodec)
	}
	if log := f.c.history.newest(); log != "" {
		req.Header.Set(headerLog, log)
	}
	req.Header.Set("Range", fmt.Sprintf("bytes=%d-%d", offset, end-1))
	resp, err := w.send(redirected{f.c.plain}, req)
	switch {
	case err != nil:
		return nil, err
	case resp.StatusCode == http.StatusPartialContent:
		return resp, nil
	case resp.StatusCode >= 300:
		content, _ := w.read(io.LimitReader(resp.Body, 64<<10), f.idle, nil)
		err = decodeProblem(resp.StatusCode, nodeName(resp, f.node), content)
	default:
		err = fmt.Errorf("%s responded with status %d to a request for a part of %s", f.node, resp.StatusCode, path)
	}
	return nil, errors.Join(err, resp.Body.Close())
}

// fileBody is the body of a file download. Read fails if the idle timeout expires.
type fileBody struct {
	awaited
	body io.Closer
}

// Close cancels the request, even if the file has not been read completely.
func (b *fileBody) Close() error {
	b.w.end()
	return b.body.Close()
}

// NoteBackup reports a completed backup to the node, so that the cluster's metrics show its age. Nodes that predate
// cluster version 3 reject the request with [CodeNotFound].
func (f *Files) NoteBackup(ctx context.Context) error {
	ctx, cancel := f.bounded(ctx)
	defer cancel()
	_, err := f.c.exchange(ctx, f.node, &call{
		method:    http.MethodPost,
		target:    "/v1/backups",
		body:      []byte("{}"),
		log:       f.c.history.newest(),
		limit:     2 * f.idle,
		redirects: true,
	})
	return err
}
