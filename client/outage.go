package client

import (
	"cmp"
	"log/slog"
	"time"
)

const (
	firstOutageWarning    = 10 * time.Second // a leader election ends well before this
	outageWarningInterval = time.Minute
)

// outage reports the failures of a loop that retries forever: to the application's callback, or else to the log. It is owned
// by the goroutine of the loop.
type outage struct {
	logger      *slog.Logger
	source      string
	interrupted func(error)
	since       time.Time // the first failure; zero while connected
	nextWarning time.Time
	warned      bool
}

// newOutage returns the reporter for a loop that reads from source. interrupted may be nil.
func (c *Client) newOutage(source string, interrupted func(error)) outage {
	return outage{logger: c.Logger(), source: source, interrupted: interrupted}
}

// failed records a failure.
func (o *outage) failed(err error) {
	if o.interrupted != nil {
		o.interrupted(err)
		return
	}
	now := time.Now()
	if o.since.IsZero() {
		o.since = now
		o.nextWarning = now.Add(firstOutageWarning)
		if IsUnavailable(err) || IsUnknown(err) { // the request has already been retried for Config.RetryFor
			o.nextWarning = now
		}
	}
	if !now.Before(o.nextWarning) {
		o.warned = true
		o.nextWarning = now.Add(outageWarningInterval)
		o.logger.Warn("cairn subscription interrupted, retrying", "source", o.source, "since", o.since, "error", err)
	}
}

// recovered records a successful response.
func (o *outage) recovered() {
	if o.warned {
		o.logger.Warn("cairn subscription resumed", "source", o.source)
	}
	o.since = time.Time{}
	o.warned = false
}

// Logger returns the logger for the client's warnings: Config.Logger, or the default logger if that is nil.
func (c *Client) Logger() *slog.Logger { return cmp.Or(c.cfg.Logger, slog.Default()) }
