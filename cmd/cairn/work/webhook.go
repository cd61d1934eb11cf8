package work

import (
	"bytes"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptrace"
	"strconv"
	"strings"
	"sync"
	"time"

	_ "golang.org/x/crypto/x509roots/fallback" // root CA certificates for the container image, which has none

	"cairn/client"
	"cairn/cmd/cairn/words"
	"cairn/event/cloudevent"
	"cairn/internal/sleep"
)

// webhook posts events to a receiver as CloudEvents, signed according to Standard Webhooks 1.0.0. It is safe for
// concurrent use.
//
// A failure is blamed either on the event or on the receiver. In the first case only that event is retried or parked. In
// the second, such as after a 503 response or when two different events fail in a row, all deliveries pause; see busy.
type webhook struct {
	ends   context.Context // no new request starts after this context is done
	to     string
	keys   [][]byte
	client *http.Client

	mu    sync.Mutex
	until time.Time     // deliveries are paused until this time; guarded by mu
	pause time.Duration // current backoff, or zero if the receiver has not been busy since its last success; guarded by mu
	// failed is the position of the last event that failed since the last success, or zero. It is guarded by mu.
	failed uint64
	asked  uint64 // position of the event whose retry is delayed until the pause ends; guarded by mu
	// pauseEnded reports whether an operator has cancelled an event's retry delay. It is polled every pollInterval.
	pauseEnded   func(ctx context.Context, position uint64) bool
	pollInterval time.Duration
}

const (
	// webhookTimeout is how long a receiver has for an event. The specification recommends 15 to 30 s.
	webhookTimeout = 20 * time.Second
	// textTime is how long to wait for the response body after the status. It is short because the body is only
	// diagnostic.
	textTime = 100 * time.Millisecond
	// longPause is the minimum pause for which the retry reason includes the end time.
	longPause = time.Minute
	minBusy   = time.Second
	maxBusy   = 5 * time.Minute
)

// errGone reports that the receiver responded with 410 and wants no more events.
var errGone = errors.New("410 Gone: the receiver wants no more events; give another URL, or delete the group")

// webhookKeys parses whitespace-separated signing secrets. Multiple secrets allow rotation, during which receivers get
// a signature for each.
func webhookKeys(secrets string) (keys [][]byte, err error) {
	for _, secret := range strings.Fields(secrets) {
		key, err := base64.StdEncoding.DecodeString(strings.TrimPrefix(secret, "whsec_"))
		if err != nil || len(key) < 24 || len(key) > 64 {
			return nil, errors.New(`a webhook secret is whsec_ and 24 to 64 random bytes as base64: echo "whsec_$(head -c 32 /dev/urandom | base64)"`)
		}
		keys = append(keys, key)
	}
	if len(keys) == 0 {
		return nil, errors.New("specify the signing secret with --webhook-secret-file")
	}
	return keys, nil
}

func newWebhook(ends context.Context, to string, keys [][]byte, parallel int, ended func(context.Context, uint64) bool) *webhook {
	transport := http.DefaultTransport.(*http.Transport).Clone()
	transport.MaxIdleConnsPerHost = parallel
	return &webhook{ends: ends, to: to, keys: keys, pauseEnded: ended, pollInterval: 3 * time.Second, client: &http.Client{
		Transport:     transport,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }, // do not follow redirects: another receiver may have a different secret
	}}
}

// sign returns the value of the webhook-signature header.
func (h *webhook) sign(id, timestamp string, body []byte) string {
	var all []string
	for _, key := range h.keys {
		mac := hmac.New(sha256.New, key)
		fmt.Fprintf(mac, "%s.%s.%s", id, timestamp, body)
		all = append(all, "v1,"+base64.StdEncoding.EncodeToString(mac.Sum(nil)))
	}
	return strings.Join(all, " ")
}

// post delivers one event. It returns a client.Work handler result, or errGone.
func (h *webhook) post(lease context.Context, d *client.Delivery) error {
	if !h.ready(d) {
		return client.RetryIn(0, "")
	}
	ctx, cancel := context.WithTimeoutCause(lease, webhookTimeout, fmt.Errorf("no answer within %s", webhookTimeout))
	defer cancel()
	reached := false
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { reached = true }})
	body := cloudevent.Append(nil, &d.Event, d.Event.Schema != 0) // an event with a schema may have been converted to another version
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, h.to, bytes.NewReader(body))
	if err != nil {
		return err
	}
	begun := time.Now()
	id := client.ReactionID(&d.Event, "webhook", 0)
	timestamp := strconv.FormatInt(begun.Unix(), 10)
	req.Header.Set("Content-Type", "application/cloudevents+json")
	req.Header.Set("User-Agent", "cairn")
	req.Header.Set("Webhook-Id", id)
	req.Header.Set("Webhook-Timestamp", timestamp)
	req.Header.Set("Webhook-Signature", h.sign(id, timestamp, body))
	req.Header.Set("Cairn-Fence", fmt.Sprintf("%d@%s", d.Fence, d.Log))
	resp, err := h.client.Do(req)
	if err != nil {
		if ctx.Err() != nil {
			err = context.Cause(ctx)
		}
		switch {
		case lease.Err() != nil:
			return err
		case !reached:
			return h.busy(d, begun, 0, err.Error())
		}
		return h.failure(d, begun, err.Error())
	}
	defer resp.Body.Close()
	defer time.AfterFunc(textTime, cancel).Stop()
	return h.handleResponse(d, resp, begun)
}

// handleResponse maps the receiver's response to a handler result: acknowledge, retry, park or errGone.
func (h *webhook) handleResponse(d *client.Delivery, resp *http.Response, begun time.Time) error {
	body, _ := io.ReadAll(io.LimitReader(resp.Body, 500))
	reason := strings.TrimSpace(resp.Status + " " + words.OneLine(strings.ToValidUTF8(string(body), "?")))
	after := retryAfter(resp.Header.Get("Retry-After"), begun)
	switch code := resp.StatusCode; {
	case code/100 == 2:
		h.succeeded()
		return nil
	case code == http.StatusGone:
		return errGone
	case code == http.StatusRequestEntityTooLarge, code == http.StatusUnprocessableEntity:
		h.succeeded()
		return client.Park(reason)
	case isBusy(code), after > 0:
		return h.busy(d, begun, after, reason)
	case code/100 == 3:
		reason += "; redirects are not followed"
	}
	return h.failure(d, begun, reason)
}

// isBusy reports whether a status means that the receiver is overloaded or unreachable behind a proxy, rather than that
// the event is at fault. Codes from 520 are Cloudflare's.
func isBusy(code int) bool {
	switch code {
	case http.StatusRequestTimeout, http.StatusTooEarly, http.StatusTooManyRequests,
		http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout, http.StatusInsufficientStorage:
		return true
	}
	return code >= 520 && code <= 530
}

// succeeded resets the backoff and failure state, because the receiver is working.
func (h *webhook) succeeded() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.pause, h.failed = 0, 0
}

// failure returns the handler error for a failed delivery. If a different event has also failed since the last success,
// it blames the receiver and pauses all deliveries.
func (h *webhook) failure(d *client.Delivery, begun time.Time, why string) error {
	h.mu.Lock()
	other := h.failed != 0 && h.failed != d.Event.Position
	h.failed = d.Event.Position
	h.mu.Unlock()
	if other {
		return h.busy(d, begun, 0, why)
	}
	return errors.New(why)
}

// retryAfter parses a Retry-After header. It returns zero if the header is missing or invalid.
func retryAfter(header string, now time.Time) time.Duration {
	if seconds, err := strconv.ParseUint(header, 10, 31); err == nil {
		return time.Duration(seconds) * time.Second
	}
	at, err := http.ParseTime(header)
	if err != nil {
		return 0
	}
	return max(at.Sub(now), 0)
}

// busy pauses all deliveries with exponential backoff, and returns the handler error for the event that was posted at
// begun. least is the minimum delay requested by the receiver.
func (h *webhook) busy(d *client.Delivery, begun time.Time, least time.Duration, why string) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	now := time.Now()
	if h.pause == 0 || begun.After(h.until) { // a request sent before the current pause must not extend it
		h.pause = min(max(2*h.pause, minBusy), maxBusy)
		h.until = now.Add(h.pause/2 + rand.N(h.pause/2))
	}
	if until := now.Add(least); until.After(h.until) {
		h.until = until
	}
	left := h.until.Sub(now)
	if left >= longPause {
		why += "; no event is posted before " + h.until.UTC().Format(time.RFC3339) + ", unless 'cairn group retry " + d.Group + " --all' ends the pause"
	}
	h.asked = d.Event.Position
	return client.RetryIn(left, why)
}

// ready blocks while deliveries are paused. It returns false if the command stops first.
func (h *webhook) ready(d *client.Delivery) bool {
	for {
		h.mu.Lock()
		until, asked := h.until, h.asked
		h.mu.Unlock()
		left := time.Until(until)
		if asked == d.Event.Position && left > 0 { // an early redelivery of the delayed event means that an operator requested a retry
			h.resume(until)
			continue
		}
		if left <= 0 {
			return h.ends.Err() == nil
		}
		if sleep.For(h.ends, min(left, h.pollInterval)) != nil {
			return false
		}
		if left > h.pollInterval && h.pauseEnded(h.ends, asked) {
			h.resume(until)
		}
	}
}

// resume ends the pause that lasts until the given time, unless a newer pause has replaced it.
func (h *webhook) resume(until time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.until.Equal(until) {
		h.until = time.Time{}
		h.pause = 0
	}
}
