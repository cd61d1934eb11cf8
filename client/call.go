package client

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"time"

	"cairn/event/frames"
)

const (
	headerPosition       = "Cairn-Position"
	headerApplied        = "Cairn-Applied"
	headerLog            = "Cairn-Log"
	headerIdempotencyKey = "Idempotency-Key"
	headerSchemas        = "Cairn-Schemas"
	headerNode           = "Cairn-Node"
	headerRewritten      = "Cairn-Rewritten"
	headerSystemVersions = "Cairn-System-Versions"
	headerLeader         = "Cairn-Leader"
	headerSession        = "Cairn-Session"
	headerAwaited        = "Cairn-Awaited"
	headerShortPages     = "Cairn-Short-Pages"

	typeJSON   = "application/json"
	typeLines  = "application/x-ndjson"
	typeEvents = "text/event-stream"

	typeProblem = "application/problem+json"
)

// call is one logical request. The client tries nodes in turn until one serves it.
type call struct {
	method string // empty means GET
	target string // path and query
	header map[string]string
	form   any    // if non-nil, Client.do encodes it as the JSON body
	body   []byte // encoded JSON body

	// log is the ID of the log that the request's positions and versions refer to. If empty, it is the log from which
	// this client returned them. position is the highest position in the request.
	log      string
	position uint64

	leader bool          // prefer to send the request to the leader
	write  bool          // the request changes state, so a failed attempt may have an unknown outcome
	once   bool          // do not retry after an attempt with an unknown outcome
	limit  time.Duration // timeout per attempt; zero means Config.AttemptTimeout
	buffer []byte        // optional buffer for the response body

	isFirstAttempt bool // addKey has set the key, and no attempt can have reached a node yet

	final func(*Problem) bool // replaces Problem.isFinal if it is not nil

	defaultConsistency bool // the request starts a read that does not set Local
	awaitsFloor        bool // the read waits for history.readFloor, so a node that lacks that position must say so instead of waiting

	redirects bool // follow HTTP redirects
	shares    bool // the request reads rows or the first page of a stream, so it may use a shared connection
	readsRows bool // nodes up to release 0.8 reject the request on a shared connection
	resumes   bool // the request continues an earlier read, so its page is probably small
	pages     int  // if positive, the response may consist of up to this many binary pages
	pooled    bool // read the response into a pooled buffer (pageMemory)
}

// change returns a call for a mutating request, with form as its JSON body.
func change(method, target string, form any) *call {
	return &call{method: method, target: target, form: form, leader: true, write: true}
}

// putDocument returns a PUT call whose body is the caller's JSON document.
func putDocument(target string, document []byte) *call {
	r := change(http.MethodPut, target, nil)
	r.body = append([]byte{}, document...) // never nil, so that Content-Type is set even for an empty document
	return r
}

// response is a successful HTTP response whose body has been read completely.
type response struct {
	status int
	header http.Header
	body   []byte
	memory *pageMemory // pooled buffer that backs body; nil if body is not pooled
	node   string      // address of the responding node
	more   *pageStream // the pages that follow body in the same response; nil if there are none
}

func (a *response) position() uint64 {
	n, _ := strconv.ParseUint(a.header.Get(headerPosition), 10, 64)
	return n
}

func (a *response) decode(v any) error {
	if err := json.Unmarshal(a.body, v); err != nil {
		return fmt.Errorf("%s sent a response that is not Cairn's: %w", a.node, err)
	}
	return nil
}

// fetch sends r and decodes the response.
func fetch[T any](ctx context.Context, c *Client, r *call) (T, error) {
	var v T
	_, err := c.fetchInto(ctx, r, &v)
	return v, err
}

// fetchInto sends r and decodes the response into v.
func (c *Client) fetchInto(ctx context.Context, r *call, v any) (*response, error) {
	a, err := c.do(ctx, r)
	if err != nil {
		return a, err
	}
	return a, a.decode(v)
}

// do retries r until a node serves or rejects it, ctx is done, or Config.RetryFor has elapsed. It returns a *Problem if
// r was rejected, an *UnavailableError if nothing was written, and an *unknownOutcomeError if a write may have
// committed.
func (c *Client) do(ctx context.Context, r *call) (*response, error) {
	c.learnIfDue(ctx)
	sent := *r
	sent.addKey()
	var err error
	if sent.log, err = c.history.logFor(r.log, r.position, r.write); err != nil {
		return nil, err
	}
	if r.form != nil {
		if sent.body, err = json.Marshal(r.form); err != nil {
			return nil, fmt.Errorf("encode the request: %w", err)
		}
	}

	sent.awaitsFloor = ctx.Value(awaitsFloorKey{}) != nil
	if c.isSessionRead(ctx, r) {
		return c.readInSession(ctx, &sent)
	}
	return c.try(ctx, &sent, nil)
}

// failedAttempt records an append attempt that failed on a shared connection.
type failedAttempt struct {
	node  string
	begun time.Time
	err   error
}

// try is do for a request whose log ID is already resolved. If first is non-nil, it counts as the
// first attempt.
func (c *Client) try(ctx context.Context, r *call, first *failedAttempt) (*response, error) {
	if err := cmp.Or(checkNames(r.target), checkHeader(r.header)); err != nil {
		return nil, err
	}
	a, err := c.retry(ctx, r, first)
	if r.write && !isPlaced(a, err) {
		c.unplaced.add()
	}
	return a, err
}

// retry makes the attempts of try.
func (c *Client) retry(ctx context.Context, r *call, first *failedAttempt) (*response, error) {
	attempts := c.newRetries(r.leader)
	for {
		var resp *response
		var err error
		if first != nil {
			attempts.start = first.begun
			err = first.err
			attempts.begin(first.node)
			first = nil
		} else {
			node := attempts.next()
			if r.log == "" { // the client may have learned the log ID, and the node's address, since the call began
				r.log = c.history.newest()
			}
			resp, err = c.attempt(ctx, node, r)
		}
		r.shares = false // retries bypass the shared connection, which may have caused the failure
		if err == nil {
			c.noteResponse(resp.node, resp.header)
			c.history.noteSeen(resp.header.Get(headerLog), resp.position())
			c.noteApplied(resp.header)
			return resp, nil
		}

		attempts.noteFailure(ctx, err, r.write)
		r.isFirstAttempt = r.isFirstAttempt && !attempts.unknown
		if r.awaitsFloor && codeOf(err) == CodeBeyondEnd {
			c.history.noteFloorLost()
		}
		var problem *Problem
		// Do not retry on a full disk, because only an operator can free space.
		isRejected := errors.As(err, &problem) && (!problem.transient() || problem.Code == CodeDiskFull)
		if isRejected && !attempts.tryOtherLogs(err) && (attempts.over() || !attempts.tryNextToken(err)) {
			return nil, attempts.refusal(err, !isFinal(problem, r.final))
		}
		if ctx.Err() != nil || attempts.over() || (r.once && attempts.unknown) || attempts.pause(ctx, err) != nil {
			return nil, attempts.giveUp(ctx, err)
		}
		c.learnIfDue(ctx) // refresh the member list while at least one known node is still reachable
	}
}

// attempt sends r to one node and reads the response. It returns an error if the node's log is neither the one that the
// client knows nor a continuation of it.
func (c *Client) attempt(ctx context.Context, node string, r *call) (*response, error) {
	exchange := c.exchange
	if r.shares {
		exchange = c.exchangeShared
	}
	resp, err := exchange(ctx, node, r)
	var refused *refusedError
	var logErr error
	switch {
	case err == nil:
		logErr = c.checkLog(ctx, node, r.log, resp.header, nil)
		if logErr != nil && r.write {
			logErr = &wrongLogError{logErr}
		}
	case errors.As(err, &refused):
		logErr = c.checkLog(ctx, node, r.log, refused.header, refused.Problem)
	}
	if logErr != nil {
		return nil, logErr
	}
	return resp, err
}

// wrongLogError reports that a node accepted a write that was intended for a different log. Only nodes running the
// first release do this.
type wrongLogError struct{ error }

func (e *wrongLogError) Unwrap() error { return e.error }

func isWrongLog(err error) bool { return errors.As(err, new(*wrongLogError)) }

// exchange sends r to one node and reads the response.
func (c *Client) exchange(ctx context.Context, node string, r *call) (_ *response, err error) {
	defer func() { err = c.nameProxy(node, err) }()
	limit := cmp.Or(r.limit, c.cfg.AttemptTimeout)
	uploadTime := time.Duration(len(r.body)) * time.Second / uploadRate
	w := newWire(ctx, node, limit+uploadTime)
	var more *pageStream // if set, it takes over w
	defer func() {
		if more == nil {
			w.end()
		}
	}()

	var body io.Reader
	if r.body != nil {
		body = bytes.NewReader(r.body)
	}
	req, err := c.request(w, r.method, node, r.target, body)
	if err != nil {
		return nil, err
	}
	r.setHeaders(req.Header)

	transport := c.plain
	if r.redirects {
		transport = redirected{transport}
	}
	resp, err := w.send(transport, req)
	if err != nil {
		return nil, err
	}
	c.noteWarning(ctx, resp.Header)
	if r.pages > 1 && resp.StatusCode == http.StatusOK && resp.Header.Get("Content-Type") == frames.MediaType {
		more = newPageStream(w, resp, limit)
		return more.next(r.buffer)
	}
	defer resp.Body.Close()
	if r.isFirstAttempt && w.replayed.Load() {
		return nil, errResent
	}

	result := &response{status: resp.StatusCode, header: resp.Header, node: node}
	buffer := r.buffer
	if r.pooled && buffer == nil && resp.StatusCode == http.StatusOK {
		result.memory = newPageMemory()
		buffer = *result.memory
	}
	if result.body, err = w.read(resp.Body, limit, buffer); err != nil {
		return nil, err
	}
	if resp.StatusCode >= 300 {
		err := refusal(resp, node, result.body)
		if refused, ok := errors.AsType[*refusedError](err); ok {
			refused.replayed = w.replayed.Load() && r.header[headerIdempotencyKey] != ""
		}
		return nil, err
	}
	if isCut(resp, result.body) {
		return nil, fmt.Errorf("read the response of %s: %w", node, io.ErrUnexpectedEOF)
	}
	return result, nil
}

// setHeaders adds the HTTP headers that the fields of r call for.
func (r *call) setHeaders(header http.Header) {
	if r.body != nil {
		header.Set("Content-Type", typeJSON)
	}
	if r.pages > 0 {
		header.Set("Accept", frames.MediaType) // nodes up to release 0.6 respond with JSON
	}
	if r.pages > 1 {
		header.Set(frames.HeaderPages, strconv.Itoa(r.pages))
	}
	if r.awaitsFloor {
		header.Set(headerSession, "true")
	}
	if r.isFirstAttempt {
		header.Set(headerFirstAttempt, "true")
	}
	for name, value := range r.header {
		header.Set(name, value)
	}
	if r.once {
		preventResend(header)
	}
	if r.log != "" {
		header.Set(headerLog, r.log)
	}
}

// isCut reports whether a body is truncated even though the response ended normally, which some proxies cause.
// Nodes end each document with its only newline, so a trailing newline avoids validating the body. Nodes before release
// 0.5 do not send that newline.
func isCut(resp *http.Response, body []byte) bool {
	if resp.Header.Get("Content-Type") == frames.MediaType {
		_, size := frames.Measure(body)
		return !bytes.HasPrefix(body[size:], []byte("{")) || !bytes.HasSuffix(body, []byte("\n"))
	}
	if resp.ContentLength >= 0 || resp.Request.Method == http.MethodHead || resp.Header.Get("Content-Type") != typeJSON {
		return false
	}
	return !bytes.HasSuffix(body, []byte("\n")) && !jsontext.Value(body).IsValid(jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))
}

// tooLong lists the status codes that reject a request purely for its size. Retrying such a request is pointless.
var tooLong = []int{http.StatusRequestEntityTooLarge, http.StatusRequestURITooLong, http.StatusRequestHeaderFieldsTooLarge}

// refusal converts an unsuccessful response to an error. Only a problem document with a Cairn error code is a definite
// rejection by a node. Anything else comes from a proxy, which may have forwarded the request before it failed.
func refusal(resp *http.Response, node string, content []byte) error {
	problem := decodeProblem(resp.StatusCode, nodeName(resp, node), content)
	isProblemType := resp.Header.Get("Content-Type") == typeProblem
	if problem.Code == "" && resp.Request.Method == http.MethodHead && resp.StatusCode < 500 && isProblemType {
		problem.Code = CodeInvalidRequest // a HEAD response has no body, so infer the code from the status
		if resp.StatusCode == http.StatusNotFound {
			problem.Code = CodeNotFound
		} else if resp.StatusCode == http.StatusTooManyRequests {
			problem.Code = CodeRateLimited
		}
	}
	if problem.Code == "" && wantsTLS(resp.StatusCode, content) {
		return &notSentError{&trustError{node + " speaks HTTPS; write https:// in its address", errWantsTLS}}
	}
	if slices.Contains(tooLong, resp.StatusCode) && problem.Code == "" {
		problem.Code = CodeTooLarge
		problem.Detail = fmt.Sprintf("%s, or a proxy in front of it, rejected the request as too large (status %d)", node, resp.StatusCode)
	}

	if location := resp.Header.Get("Location"); problem.Code == "" && location != "" {
		return fmt.Errorf("the server at %s is not a Cairn node and redirects to %s: use the address of a node", node, location)
	}
	if problem.Code == "" && resp.StatusCode >= http.StatusBadGateway && resp.StatusCode <= http.StatusGatewayTimeout {
		return fmt.Errorf("the proxy at %s got no response from a node; check that the nodes are running and that it can reach them: %w", node, problem)
	}
	if problem.Code == "" {
		return fmt.Errorf("the server at %s is not a Cairn node: %w", node, problem)
	}

	problem.Position, _ = strconv.ParseUint(resp.Header.Get(headerPosition), 10, 64) // zero if the header is missing
	problem.Log = cmp.Or(problem.Log, resp.Header.Get(headerLog))
	problem.fallback = fallbackHeadersOf(resp.Header)
	return &refusedError{header: resp.Header, Problem: problem}
}

// refused converts an unsuccessful response to a streaming request to an error.
func (c *Client) refused(w *wire, node, log string, resp *http.Response) error {
	const maxProblemBytes = 64 << 10
	content, _ := w.read(io.LimitReader(resp.Body, maxProblemBytes), c.cfg.AttemptTimeout, nil)
	err := refusal(resp, node, content)
	if refused, ok := errors.AsType[*refusedError](err); ok {
		if logErr := c.checkLog(w, node, log, resp.Header, refused.Problem); logErr != nil {
			return logErr
		}
	}
	return err
}

// refusedError is a Problem returned by a node, together with the response headers.
type refusedError struct {
	*Problem
	header   http.Header
	otherLog bool // the node serves a different log than the client expects; another node may serve the right one
	// replayed means that net/http has sent the request twice. After a connection breaks, it resends a request that has an
	// idempotency key even if the first one may have arrived.
	replayed bool
}

func (e *refusedError) Unwrap() error { return e.Problem }

func nodeName(resp *http.Response, address string) string {
	if name := resp.Header.Get(headerNode); name != "" {
		return name
	}
	return address
}

// causeOf returns the cancellation cause of ctx if ctx is done, and err otherwise. The cause is more informative than
// the transport's generic cancellation error.
func causeOf(ctx context.Context, err error) error {
	if cause := context.Cause(ctx); cause != nil {
		return cause
	}
	return err
}

// notSentError reports that the node cannot have received the request, because no connection was ever obtained. A dial
// error alone does not prove this, because net/http transparently retries some requests when a reused connection
// breaks.
type notSentError struct{ error }

func (e *notSentError) Unwrap() error { return e.error }

// unknownOutcomeError reports that a write may or may not have committed. Appends convert it to an *UnknownError that
// carries their event IDs.
type unknownOutcomeError struct{ error }

func (e *unknownOutcomeError) Unwrap() error { return e.error }

// explainUnknown rewrites an unknown-outcome error as "it is not known whether <change>". It returns other errors
// unchanged.
func explainUnknown(err error, change string) error {
	if unknown, ok := errors.AsType[*unknownOutcomeError](err); ok {
		return fmt.Errorf("it is not known whether %s: %w", change, unknown.error)
	}
	return err
}
