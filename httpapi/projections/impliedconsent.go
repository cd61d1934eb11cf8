package projections

import (
	"context"
	"crypto/sha256"
	"sync"
	"time"

	"cairn/fsm/projection"
	"cairn/httpapi/request"
)

// In release 0.7, `cairn apply` checks --drop-deleted itself, and its PUT is identical to that of a client that has made
// no check. Only the preceding requests differ: it simulates the release on the leader, and continues on the same connection
// only if the user has accepted each loss that the simulation reports. That sequence therefore implies consent.
//
// The record ends with the connection, so that `cairn apply --dry-run` or a declined prompt does not consent for a later command.
// Proxies and other programs keep connections open, so it also ends with the next simulation, with its use, and after consentLifetime.

// consentLifetime leaves time for a prompt, and for the builds of the release's earlier steps.
const consentLifetime = 6 * time.Hour

// reportedDrops maps projection names to the reportedDrop of the latest simulation on one connection.
type reportedDrops struct{ sync.Map }

// reportedDrop records that a caller was told that a definition drops deleted events.
type reportedDrop struct {
	user, token uint64
	definition  [sha256.Size]byte
	at          time.Time
}

// covers reports whether r implies consent to a later request.
func (r reportedDrop) covers(later reportedDrop) bool {
	same := r.user == later.user && r.token == later.token && r.definition == later.definition
	return same && later.at.Sub(r.at) < consentLifetime
}

type reportedDropsKey struct{}

// ConnContext returns the context for a new connection. Without it, consent is never implied.
func ConnContext(ctx context.Context) context.Context {
	return context.WithValue(ctx, reportedDropsKey{}, new(reportedDrops))
}

// reportedDropsOf returns the record of x's connection, or nil unless x may come from the CLI of release 0.7. Later Go
// clients set a User-Agent when they simulate a release.
func reportedDropsOf(x *request.Exchange) *reportedDrops {
	if !x.IsGoClient() {
		return nil
	}
	drops, _ := x.Request.Context().Value(reportedDropsKey{}).(*reportedDrops)
	return drops
}

// BeginSimulation ends the consent that earlier simulations on x's connection have implied.
func BeginSimulation(x *request.Exchange) {
	if drops, ok := x.Request.Context().Value(reportedDropsKey{}).(*reportedDrops); ok {
		drops.Clear()
	}
}

// consumeConsent ends the implied consent for a projection that x has defined.
func consumeConsent(x *request.Exchange, name string) {
	if drops := reportedDropsOf(x); drops != nil {
		drops.Delete(name)
	}
}

func newReportedDrop(x *request.Exchange, name string, body []byte) (reportedDrop, error) {
	d, err := projection.ParseDefinition(name, body)
	if err != nil {
		return reportedDrop{}, err
	}
	return reportedDrop{x.Caller.User, x.Caller.Number, sha256.Sum256(d.Canonical()), time.Now()}, nil
}

func (r *reportedDrops) add(x *request.Exchange, name string, body []byte) error {
	drop, err := newReportedDrop(x, name, body)
	if err == nil {
		r.Store(name, drop)
	}
	return err
}

// impliesConsent reports whether a simulation on x's connection has told its caller that the definition drops deleted events.
func impliesConsent(x *request.Exchange, name string, body []byte) bool {
	drops := reportedDropsOf(x)
	if drops == nil {
		return false
	}
	reported, ok := drops.Load(name)
	if !ok {
		return false
	}
	drop, err := newReportedDrop(x, name, body)
	return err == nil && reported.(reportedDrop).covers(drop) // the dry run reports an invalid definition
}
