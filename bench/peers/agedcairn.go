package main

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"cairn/bench/local"
	"cairn/bench/measure"
	"cairn/bench/shop"
	"cairn/client"
	"cairn/event"
	"cairn/fsm/access"
)

const cairnName = "Cairn"

// agedCairn is three nodes of Cairn.
type agedCairn struct {
	*agedCluster
	scheme string
	client *client.Client // nil until the nodes are ready
	http   *http.Client

	// These are set with -tokens.
	operator                func() (string, error) // returns a token with all permissions
	ordersToken, otherToken string                 // of the callers that use the orders, and of all others
}

// segmentSize is about an eighth of the events, and at most the default. The last segment is never packed, so a small store needs small ones.
func (s *settings) segmentSize() int { return min(s.streams*cartEvents*400/8, 64<<20) }

func startCairn(ctx context.Context, s *settings, c *agedCluster) (err error) {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(c.tls.pem)
	a := &agedCairn{agedCluster: c, scheme: "http://", http: &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}}}}
	c.server = a
	c.orders.store = a
	options := slices.Clone(c.flags)
	if s.agedStreams() > 0 {
		options = append(options, "-segment-size", strconv.Itoa(s.segmentSize()))
	}
	withFile := func(flag string, content []byte) {
		file := filepath.Join(s.data, c.folder(), flag)
		options, err = append(options, "-"+flag, file), errors.Join(err, os.WriteFile(file, content, 0o600))
	}
	secret := []byte(rand.Text() + rand.Text())
	if s.secret {
		withFile("secret-file", secret)
	}
	if s.tokens {
		operator, err := access.NewOperator(secret)
		if err != nil {
			return err
		}
		a.operator = func() (string, error) { return operator.Token(time.Now()), nil }
		options = append(options, "-auth")
	}
	if s.https {
		a.scheme = "https://"
		withFile("tls-cert", c.tls.withKey)
	}
	if err != nil {
		return err
	}
	binary := filepath.Join(c.bin, "cairn-node")
	if c.version, err = versionOf(ctx, binary); err != nil {
		return err
	}
	for _, n := range c.nodes {
		arguments := slices.Concat(n.Arguments(c.nodes), options, []string{"-advertise-raft", c.distant[n.Peer]})
		if err := n.Start(binary, arguments...); err != nil {
			return err
		}
	}
	if a.client, _, err = awaitCairn(ctx, c.nodes, client.Config{Nodes: a.urls(c.nodes), CA: c.tls.pem, TokenSource: a.operator}); err != nil {
		return err
	}
	if s.tokens {
		if err := a.createTokens(ctx); err != nil {
			return err
		}
	}
	if s.agedStreams() == 0 {
		return nil
	}
	return a.fill(ctx, s.streams)
}

// createTokens creates the callers' tokens, and returns when the nodes reject requests without one.
func (a *agedCairn) createTokens(ctx context.Context) error {
	own := []string{shop.Category + "-*"}
	forOrders, err := a.client.CreateToken(ctx, client.Token{Name: "orders", Rights: event.Rights{Read: own, Append: own, Projections: shop.Models[:]}})
	if err != nil {
		return err
	}
	all := []string{"*"}
	other, err := a.client.CreateToken(ctx, client.Token{Name: "other", Rights: event.Rights{Read: all, Append: all, Work: all, Define: all, Condition: true}})
	if err != nil {
		return err
	}
	a.ordersToken = forOrders.Secret
	a.otherToken = other.Secret
	return local.Await(ctx, startLimit, a.nodes, func(ctx context.Context) error {
		for _, n := range a.nodes {
			_, err := a.requestWith(ctx, nil, "GET", n, "/v1/events?limit=1")
			if e, ok := errors.AsType[*statusError](err); !ok || e.status != http.StatusUnauthorized {
				return errors.Join(fmt.Errorf("%s does not require a token", n.Name), err)
			}
		}
		return nil
	})
}

func (a *agedCairn) urls(nodes []*local.Node) (urls []string) {
	for _, n := range nodes {
		urls = append(urls, a.scheme+n.Client)
	}
	return urls
}

// fill appends the aged streams, and returns when all nodes have packed them.
func (a *agedCairn) fill(ctx context.Context, streams int) error {
	carts := newCarts()
	for version := 1; version <= cartEvents; version++ {
		writers, ctx := errgroup.WithContext(ctx)
		writers.SetLimit(4)
		for batch := range carts.pass(streams, version) {
			writers.Go(func() error { return a.append(ctx, cartType, batch) })
		}
		if err := writers.Wait(); err != nil {
			return err
		}
	}
	aged, _, err := a.client.Position(ctx)
	if err != nil {
		return err
	}
	if err := a.seal(ctx, carts, aged); err != nil {
		return err
	}
	for _, n := range a.nodes { // a node packs only what is in its savepoint, and a snapshot is one
		if _, err = a.segments(ctx, n); err == nil { // which waits until it has all events
			_, err = a.request(ctx, "POST", n, "/v1/snapshots")
		}
		if err != nil {
			return err
		}
	}
	for _, n := range a.nodes {
		if err := a.awaitPacked(ctx, n, aged); err != nil {
			return fmt.Errorf("%s: %w", n.Name, err)
		}
	}
	return nil
}

func (a *agedCairn) append(ctx context.Context, typ string, batch []cartEvent) error {
	events := make([]event.Event, len(batch))
	for i, e := range batch {
		events[i] = event.Event{Stream: e.stream, Type: typ, Data: e.data}
	}
	_, err := a.client.AppendMany(ctx, event.Append{Events: events})
	return err
}

// seal appends to another stream until the segment with a position is full.
func (a *agedCairn) seal(ctx context.Context, carts *carts, position uint64) error {
	cart := a.nextCart
	a.nextCart++
	for version := 1; ; {
		files, err := a.segments(ctx, a.nodes[0])
		if err != nil || files.Segments[len(files.Segments)-1].Base > position {
			return err
		}
		batch := make([]cartEvent, min(fillBatch, position/100))
		for i := range batch {
			batch[i] = carts.event(cart, version)
			version++
		}
		if err := a.append(ctx, cartType, batch); err != nil {
			return err
		}
	}
}

func (a *agedCairn) segments(ctx context.Context, n *local.Node) (client.LogFiles, error) {
	files, err := a.client.Files(a.scheme + n.Client)
	if err != nil {
		return client.LogFiles{}, err
	}
	return files.Log(ctx)
}

// awaitPacked looks at the files of a node until all segments up to a position are smaller than what they hold. It notes their size.
func (a *agedCairn) awaitPacked(ctx context.Context, n *local.Node, position uint64) error {
	files, err := a.segments(ctx, n)
	if err != nil {
		return err
	}
	return local.Await(ctx, 5*startLimit, a.nodes, func(ctx context.Context) error {
		stored := map[string]int64{}
		if err := eachFile(n.Dir, func(f fs.FileInfo) { stored[f.Name()] = max(stored[f.Name()], f.Size()) }); err != nil {
			return err
		}
		bytes, events := int64(0), uint64(0)
		for _, f := range files.Segments {
			if f.Base > position {
				break
			}
			if stored[f.Name] == 0 || stored[f.Name] >= f.Size {
				_ = measure.Sleep(ctx, 100*time.Millisecond) // the nodes need the processors; Await ends with ctx
				return fmt.Errorf("%s is not packed", f.Name)
			}
			bytes, events = bytes+stored[f.Name], f.Last
		}
		a.eventBytes = int64(float64(bytes) * float64(position) / float64(events)) // without those that seal has appended
		return nil
	})
}

// request returns the body of a response.
func (a *agedCairn) request(ctx context.Context, method string, n *local.Node, path string) ([]byte, error) {
	return a.requestWith(ctx, a.operator, method, n, path)
}

// requestWith is request with the token from a source, or without one if the source is nil.
func (a *agedCairn) requestWith(ctx context.Context, source func() (string, error), method string, n *local.Node, path string) ([]byte, error) {
	r, err := http.NewRequestWithContext(ctx, method, a.scheme+n.Client+path, nil)
	if err != nil {
		return nil, err
	}
	r.Header.Set("Content-Type", "application/json")
	if source != nil {
		token, err := source()
		if err != nil {
			return nil, err
		}
		r.Header.Set("Authorization", "Bearer "+token)
	}
	response, err := a.http.Do(r)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode >= 300 {
		err = &statusError{response.StatusCode, fmt.Sprintf("%s %s: %s", method, path, body)}
	}
	return body, err
}

type statusError struct {
	status int
	text   string
}

func (e *statusError) Error() string { return e.text }

// profile writes a profile of a node's processor time. Nodes before version 0.5 serve none.
func (a *agedCairn) profile(ctx context.Context, n *local.Node, seconds float64, file string) error {
	body, err := a.request(ctx, "GET", n, fmt.Sprintf("/debug/pprof/profile?seconds=%d", max(1, int(seconds))))
	if e, ok := errors.AsType[*statusError](err); ok && e.status == http.StatusNotFound {
		return nil
	}
	if err != nil {
		return err
	}
	return os.WriteFile(file, body, 0o644)
}

func (a *agedCairn) direct(ctx context.Context, j *job, o *order) ([]*local.Node, error) {
	cluster, err := a.client.Cluster(ctx)
	if err != nil {
		return nil, err
	}
	i := slices.IndexFunc(a.nodes, func(n *local.Node) bool { return strings.HasSuffix(cluster.LeaderHTTP(), "/"+n.Client) })
	if i < 0 {
		return nil, errors.New("no node leads")
	}
	nodes := slices.Concat(a.nodes[i:], a.nodes[:i])
	o.Nodes = a.urls(nodes)
	o.Token = a.otherToken
	if j.usesOrders() {
		o.Token = a.ordersToken
	}
	// A client pays for no distance to a node, so it must stay with the node of its own zone.
	switch {
	case j.elsewhere:
		o.Nodes, o.Fixed = o.Nodes[1:2], true
	case j.session:
		o.Nodes, o.Fixed = o.Nodes[:1], true
	}
	return nodes, nil
}

func (a *agedCairn) ready(ctx context.Context) error {
	return local.Await(ctx, startLimit, a.nodes, func(ctx context.Context) error {
		for _, n := range a.nodes {
			if _, err := a.request(ctx, "GET", n, "/readyz"); err != nil {
				return err
			}
		}
		return nil
	})
}

func (a *agedCairn) can(*job) bool { return true }

func (a *agedCairn) stop() {
	if a.client != nil {
		a.client.Close()
	}
	a.http.CloseIdleConnections()
	local.End(syscall.SIGKILL, a.nodes...)
}
