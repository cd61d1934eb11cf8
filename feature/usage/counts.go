package usage

import (
	"sync/atomic"

	"cairn/client/api"
)

// Kind identifies a usage counter.
type Kind int

// The kinds correspond to the fields of api.Used.
const (
	Requests Kind = iota
	Appended
	Read
	Received
	Sent
	Limited
	Refused
	kinds
)

// fieldsOf returns pointers to the fields of u, indexed by Kind.
func fieldsOf(u *api.Used) [kinds]*float64 {
	return [kinds]*float64{
		Requests: &u.Requests, Appended: &u.Appended, Read: &u.Read, Received: &u.Received, Sent: &u.Sent, Limited: &u.Limited, Refused: &u.Refused,
	}
}

func add(sum *api.Used, more api.Used) {
	to := fieldsOf(sum)
	for kind, n := range fieldsOf(&more) {
		*to[kind] += *n
	}
}

// counts holds the counters shared by all tokens with one name, so that they survive token rotation.
type counts struct {
	name          string
	labelled      bool // the name has its own metric label; immutable
	totals        [kinds]atomic.Uint64
	subscriptions atomic.Int64
	holder        Holder
}

func (c *counts) used() (u api.Used) {
	for kind, field := range fieldsOf(&u) {
		*field = float64(c.totals[kind].Load())
	}
	return u
}

// Count adds n to one of the token's usage counters.
func (a *Account) Count(kind Kind, n int) { a.counts.totals[kind].Add(uint64(n)) }

// Subscribe counts a subscription until end is called.
func (a *Account) Subscribe() (end func()) {
	a.counts.subscriptions.Add(1)
	return func() { a.counts.subscriptions.Add(-1) }
}
