// Package client is the Go client for Cairn, a Raft-replicated event store for event sourcing and CQRS.
//
// Create a [Client] with [New] and the address of at least one node. The client discovers the other nodes and the
// leader, and fails over when a node stops responding. It is safe for concurrent use: create one per cluster, share it,
// and call [Client.Close] when you are done.
//
//	c, err := client.New(client.Config{Nodes: []string{"127.0.0.1:7070"}})
//	if err != nil {
//		return err
//	}
//	defer c.Close()
//
//	opened := event.Event{Type: "CartOpened", Data: []byte(`{"customer":"c-1"}`)}
//	_, err = c.Append(ctx, "cart-7", []event.Event{opened}, client.ExpectVersion(0))
//
// Every event has a position in the cluster's totally ordered log and a version within its stream. Both start at 1.
//
// # Common tasks
//
//   - Append events with [Client.Append], or atomically across streams with [Client.AppendMany]. [ExpectVersion] adds
//     optimistic concurrency control, and [Client.AppendStream] pipelines bulk loads.
//   - Handle commands with [Decide], which loads an aggregate or a dynamic consistency boundary (DCB), appends the
//     resulting events, and retries on conflicts. For long streams, use an [Aggregate] or decide from a row.
//   - Read events with [Client.AllOfStream], [Client.AllEvents] and [Client.AllOfQuery].
//   - Query the read models that server-side projections maintain with [Client.Row] and [Client.Rows].
//   - Run a catch-up subscription with [Client.Follow], or with [Client.Subscribe], which also stores a checkpoint.
//   - Distribute events among the competing consumers of a consumer group with [Client.Work].
//   - Write durable workflows (sagas) with package [cairn/client/process].
//
// # Errors
//
// The client retries transient failures for up to Config.RetryFor. Retrying an append is safe because every event has
// an ID by which the cluster deduplicates it. A request that still fails returns one of three errors:
//   - *[Problem]: a node rejected the request. Use predicates such as [IsConflict] and [IsNotFound] to find out why.
//   - *[UnavailableError]: no node could serve the request. Nothing was written.
//   - *[UnknownError]: the append may or may not have committed. Retry it with the event IDs in the error.
//
// # Consistency
//
// Reads are linearizable: they reflect everything that was committed before the call. Setting Local in the read options
// skips the quorum check and may return stale data. Config.SessionReads skips it too, but guarantees read-your-writes and
// monotonic reads.
//
// After a restore from backup or a recovery from quorum loss, the cluster has a log with a new ID, which may lack the
// most recent events. The client continues transparently if the new log contains everything that the client has seen.
// Otherwise calls return an error that satisfies [IsLogChanged]. The client ignores nodes that still serve the old log.
//
// # Connections
//
// Concurrent appends share one connection to the leader, served by two goroutines until it has been idle for 10
// seconds. Frequent stream reads share a second such connection. Failed nodes are probed in the background, for up to 2
// seconds per probe, as are all nodes with session reads. All other goroutines exit with the call that started them, and
// their connections are closed or returned to the transport's pool.
//
// # Request and response types
//
// Types such as [Cluster] and [Projection] are aliases for types in package [cairn/client/api], which the server also
// uses. See that package for their fields.
package client

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"cairn/event"
)

// Config configures a Client. Only Nodes is required.
type Config struct {
	// Nodes lists the addresses of one or more cluster nodes, such as "http://127.0.0.1:7070", "127.0.0.1:7070" or, for
	// a Unix socket, "unix:/run/cairn.sock". The client discovers the remaining nodes from these. If all addresses use
	// https://, the client never sends a request without TLS.
	Nodes []string

	// Fixed disables discovery. The client tries only the addresses in Nodes, in order, and does not prefer the leader.
	// Use it in tests, or when the addresses that the nodes advertise are unreachable from the client.
	Fixed bool

	// SessionReads serves reads of events and rows, and [Load], from the nearest ready node without a quorum round. They
	// reflect everything that this client has written or read before, but may lack recent writes of other clients; see
	// [Client.SessionToken]. With Fixed, the first ready node serves them. Decisions, subscriptions and reads that set
	// Local keep their consistency.
	SessionReads bool

	// RecordDecisions makes [Decide] store its streams, query or row in the metadata of its events, as decided_on. The web
	// UI, `cairn why --event` and MCP then show exactly what the decision read.
	RecordDecisions bool

	// AttemptTimeout is how long the client waits for data from a node before it tries another node. It does not limit
	// a response that keeps making progress. Zero means 3 seconds.
	AttemptTimeout time.Duration

	// RetryFor is how long a call retries after failures, measured from the start of the call or, for AppendStream,
	// from the last response. Zero means 30 seconds, and a negative value disables retries. While the token is
	// rate-limited or paused, a call waits until its context is done.
	RetryFor time.Duration

	// MinBackoff and MaxBackoff bound the delay between attempts, which doubles each time. Zero means 20 milliseconds
	// and 1 second respectively.
	MinBackoff, MaxBackoff time.Duration

	// Schemas maps event types to the schema versions that the application was written for, so that it keeps working as
	// schemas evolve. Appended events that specify no version get the one listed here. Reads convert events to the
	// listed version, even if they were written with a later version or under a newer name of the type. If an event
	// cannot be converted, the read or subscription fails with an error that satisfies [IsSchemaUnknown]. Schemas
	// requires server release 0.3 or later.
	Schemas map[string]uint32

	// PinnedTypesOnly rejects event types that Schemas does not list, so that a misspelt type is neither stored nor
	// searched for. It applies to appends, conditions, timers, filters and queries, and to the events that a workflow
	// waits for or appends besides the results of its steps. The error is a *[Problem] with [CodeInvalidRequest], and names
	// the nearest listed type. With this option, Schemas lists a type that has no schema with version 0.
	PinnedTypesOnly bool

	// Token is the bearer token that the client sends to every node. If it is empty and TokenSource is nil, requests
	// are unauthenticated.
	Token string

	// TokenSource replaces Token for credentials that change at run time, such as JWTs. It is called for every request,
	// so it must be fast and safe for concurrent use. If it returns an error, the call fails. A request or subscription
	// whose token is rejected is retried once, because the token may just have been rotated.
	TokenSource func() (string, error)

	// CA holds the PEM-encoded certificates of the authorities that issue the nodes' certificates. If nil, the system's
	// root certificates are used.
	CA []byte

	// Transport sends ordinary requests. Streaming sends the bidirectional streams used by AppendStream, concurrent
	// appends and frequent reads, and must support HTTP/2. If either is nil, the client creates its own.
	Transport, Streaming http.RoundTripper

	// Logger receives warnings about outages of subscriptions and workers that have no Interrupted callback: after 10 s
	// (for workers and FollowRows, after RetryFor), then every minute, and on recovery. It also receives a warning if a
	// worker changes a workflow definition, and the warnings of nodes (see [WithWarnings]). Workers without a Failed
	// callback log their errors to it. Nil means slog.Default().
	Logger *slog.Logger

	// Tracing propagates trace context from appends to the handlers of their events.
	Tracing Tracing
}

const defaultRetryFor = 30 * time.Second

func (c *Config) validate() error {
	var errs []error
	if len(c.Nodes) == 0 {
		errs = append(errs, errors.New("nodes: at least one address is needed"))
	}
	for _, d := range []struct {
		name  string
		value time.Duration
	}{{"attempt timeout", c.AttemptTimeout}, {"min backoff", c.MinBackoff}, {"max backoff", c.MaxBackoff}} {
		if d.value < 0 {
			errs = append(errs, fmt.Errorf("%s: %s is less than 0", d.name, d.value))
		}
	}
	for typ, number := range c.Schemas {
		if typ == "" || (number == 0 && !c.PinnedTypesOnly) {
			errs = append(errs, fmt.Errorf("schemas: %q has number %d; the first schema of a type is 1", typ, number))
		}
	}
	if c.PinnedTypesOnly && len(c.Schemas) == 0 {
		errs = append(errs, errors.New("schemas: list the application's event types, because PinnedTypesOnly rejects all others"))
	}
	if strings.ContainsFunc(c.Token, func(r rune) bool { return r <= ' ' || r >= 0x7f }) {
		// The error must not contain the token.
		errs = append(errs, errors.New("token: contains invalid characters, such as spaces"))
	}
	if c.Token != "" && c.TokenSource != nil {
		errs = append(errs, errors.New("token: applies only without TokenSource"))
	}
	if c.CA != nil && (c.Transport != nil || c.Streaming != nil) {
		errs = append(errs, errors.New("ca: applies only without Transport and Streaming; configure the certificates there"))
	}
	return errors.Join(errs...)
}

// Client is a client for one Cairn cluster. Create it with [New]. It is safe for concurrent use.
type Client struct {
	cfg       Config
	pins      string // cfg.Schemas as the value of the Cairn-Schemas header
	pinned    pinnedTypes
	plain     http.RoundTripper
	streaming http.RoundTripper
	http1     http.RoundTripper // for the shared connection of reads; nil if the caller has configured a transport
	http1Only sync.Map          // addresses of nodes that don't support HTTP/2
	silence   time.Duration     // idle timeout of subscriptions: streamSilence, or shorter in tests
	fastPage  time.Duration     // fastPage, except in tests
	delay     time.Duration     // probeDelay, or longer in tests
	nodes     nodes
	history   history
	unplaced  unplacedWrites
	sharing   sharing
	reading   readSharing
	underWay  underWay
	turns     turns
	learning  sync.Mutex // held by the one call that is refreshing the member list
	probes    sync.WaitGroup
	open      context.Context // context of background probes; canceled by Close
	close     context.CancelFunc

	hasBasis   atomic.Bool // the last read of a decision returned a basis, so the next one may be local
	rowSources sync.Map    // *rowSource by projection name and log ID

	lastWarning atomic.Value // the text that noteWarning logged last
}

// New returns a client for the cluster at cfg.Nodes, or an error if cfg is invalid. It does not connect; use
// [Client.Discover] to check that the cluster is reachable.
func New(cfg Config) (*Client, error) {
	if err := cfg.validate(); err != nil {
		return nil, fmt.Errorf("client: %w", err)
	}
	cfg.AttemptTimeout = cmp.Or(cfg.AttemptTimeout, 3*time.Second)
	cfg.RetryFor = cmp.Or(cfg.RetryFor, defaultRetryFor)
	cfg.MinBackoff = cmp.Or(cfg.MinBackoff, 20*time.Millisecond)
	cfg.MaxBackoff = cmp.Or(cfg.MaxBackoff, time.Second)
	cfg.Schemas = maps.Clone(cfg.Schemas)
	c := &Client{cfg: cfg, plain: cfg.Transport, streaming: cfg.Streaming, silence: streamSilence, delay: probeDelay, fastPage: fastPage}
	if cfg.PinnedTypesOnly {
		c.pinned = slices.Sorted(maps.Keys(cfg.Schemas))
		maps.DeleteFunc(c.cfg.Schemas, func(_ string, version uint32) bool { return version == 0 }) // nodes get only real versions
	}
	c.pins = c.cfg.pinsHeader()
	c.open, c.close = context.WithCancel(context.Background())
	c.history.seen, c.history.ancestors = make(map[string]uint64), make(map[string][]event.Ancestor)
	c.sharing.unshared = make(map[string]time.Time)
	c.turns.limit, c.turns.queues = cfg.MaxBackoff, make(map[string]*turnQueue)
	c.reading.unshared, c.reading.forReads = make(map[string]time.Time), true
	for _, node := range cfg.Nodes {
		base, err := nodeURL(node)
		if err != nil {
			return nil, fmt.Errorf("client: %w", err)
		}
		c.nodes.seeds = append(c.nodes.seeds, base)
		if cfg.Fixed && cfg.SessionReads { // keep the order while the first measurements arrive
			c.nodes.noteReady(readyNode{address: base}, true)
		}
	}
	c.nodes.logID = c.history.newest
	c.nodes.secure = !slices.ContainsFunc(c.nodes.seeds, func(node string) bool { return !strings.HasPrefix(node, "https:") })
	var roots *x509.CertPool
	if cfg.CA != nil {
		roots = x509.NewCertPool()
		if !roots.AppendCertsFromPEM(cfg.CA) {
			return nil, errors.New("client: ca: has no certificate; it must be text with -----BEGIN CERTIFICATE----- in it")
		}
	}
	if c.plain == nil && c.streaming == nil {
		c.http1 = newHTTP1Transport(roots)
	}
	if c.plain == nil {
		c.plain = newTransport(false, roots)
	}
	if c.streaming == nil {
		c.streaming = newTransport(true, roots)
	}
	c.nodes.abandon = c.abandon
	return c, nil
}

// Close closes idle connections and stops the goroutines that serve them. It does not interrupt calls in flight.
func (c *Client) Close() {
	c.close()
	c.probes.Wait()
	c.sharing.close()
	c.reading.close()
	c.dropIdle()
}

// abandon stops using the connections to an address that has failed. A new connection may reach a healthy node, because the
// address may be that of a load balancer, or resolve to another IP address by now.
func (c *Client) abandon(node string) {
	for _, s := range []*sharedConn{c.sharing.conn.Load(), c.reading.conn.Load()} {
		if s != nil && s.node == node && s.usable() {
			s.retire()
		}
	}
	c.dropIdle()
}

func (c *Client) dropIdle() {
	for _, t := range []http.RoundTripper{c.plain, c.streaming, c.http1} {
		if idle, ok := t.(interface{ CloseIdleConnections() }); ok {
			idle.CloseIdleConnections()
		}
	}
}
