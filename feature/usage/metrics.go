package usage

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"cairn/fsm/access"
)

const (
	// maxLabels caps the cardinality of the token label. The first tokens to use the node keep their labels until they
	// are revoked. The rest are aggregated as "(others)".
	maxLabels = 100
	others    = "(others)"

	// A token's expiry is exported only if its lifetime is at least longLived, because short-lived tokens need no
	// alert. It is exported until pastExpiry after the token expires.
	longLived  = 24 * time.Hour
	pastExpiry = 24 * time.Hour
)

func describe(name, help string) *prometheus.Desc {
	return prometheus.NewDesc("cairn_token_"+name, help, []string{"token"}, nil)
}

var (
	totalOf = [kinds]*prometheus.Desc{
		Requests: describe("requests_total", "Requests to this node, by token. Each append or read on a multiplexed connection counts as one."),
		Appended: describe("appended_events_total", "Events appended through this node, by token."),
		Read:     describe("read_events_total", "Events sent by this node to readers, subscribers and workers, by token."),
		Received: describe("received_bytes_total", "Request body bytes received, by token."),
		Sent:     describe("sent_bytes_total", "Response body bytes sent, by token."),
		Limited:  describe("limited_requests_total", "Requests rejected because the token exceeded its rate limit or is paused."),
		Refused:  describe("refused_requests_total", "Requests that failed for a reason other than rate limiting, by token."),
	}
	subscriptions = describe("subscriptions", "Open subscriptions on this node, by token.")
	expires       = describe("expiry_timestamp_seconds", "Unix time at which a token expires. Covers the next 100 to expire among tokens with a lifetime of at least a day.")
	created       = describe("created_timestamp_seconds", "Unix time at which a token was created, for each token whose expiry is reported.")
)

// Describe implements prometheus.Collector.
func (b *Book) Describe(out chan<- *prometheus.Desc) {
	for _, d := range append(totalOf[:], subscriptions, expires, created) {
		out <- d
	}
}

// Collect implements prometheus.Collector.
func (b *Book) Collect(out chan<- prometheus.Metric) {
	for _, m := range b.metrics() {
		out <- m
	}
	for _, c := range expiring(b.tokens().Callers(), time.Now()) {
		out <- prometheus.MustNewConstMetric(expires, prometheus.GaugeValue, float64(c.Expires.Unix()), c.Name)
		out <- prometheus.MustNewConstMetric(created, prometheus.GaugeValue, float64(c.Created.Unix()), c.Name)
	}
}

// metrics returns the usage metrics for all token names.
func (b *Book) metrics() (all []prometheus.Metric) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.sweepLocked()
	report := func(name string, totals [kinds]*float64, open int64) {
		for kind, n := range totals {
			all = append(all, prometheus.MustNewConstMetric(totalOf[kind], prometheus.CounterValue, *n, name))
		}
		all = append(all, prometheus.MustNewConstMetric(subscriptions, prometheus.GaugeValue, float64(open), name))
	}
	rest := b.gone
	open := int64(0)
	for name, c := range b.names {
		if c.labelled {
			report(name, fieldsOf(new(c.used())), c.subscriptions.Load())
			continue
		}
		add(&rest, c.used())
		open += c.subscriptions.Load()
	}
	if rest.Requests > 0 {
		report(others, fieldsOf(&rest), open)
	}
	return all
}

// expiring returns the tokens whose expiry is exported. Only the newest token of each name counts, because it replaces
// the older ones.
func expiring(oldestFirst []*access.Caller, now time.Time) []*access.Caller {
	newest := map[string]*access.Caller{}
	for _, c := range oldestFirst {
		newest[c.Name] = c
	}
	maps.DeleteFunc(newest, func(_ string, c *access.Caller) bool {
		return c.Expires.IsZero() || c.Expires.Sub(c.Created) < longLived || now.Sub(c.Expires) > pastExpiry
	})
	next := slices.SortedFunc(maps.Values(newest), func(a, b *access.Caller) int {
		return cmp.Or(a.Expires.Compare(b.Expires), cmp.Compare(a.Number, b.Number))
	})
	return next[:min(len(next), maxLabels)]
}
