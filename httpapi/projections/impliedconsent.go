package projections

import (
	"context"
	"crypto/sha256"
	"sync"

	"cairn/fsm/projection"
	"cairn/httpapi/request"
)

// In release 0.7, `cairn apply` checks --drop-deleted itself, and its PUT is identical to that of a client that has made
// no check. Only the preceding requests differ: it simulates the release on the leader, and continues on the same connection
// only if the user has accepted each loss that the simulation reports. That sequence therefore implies consent.
//
// The record ends with the connection, so that `cairn apply --dry-run` or a declined prompt does not consent for a later command.

// reportedDrops maps projection names to the reportedDrop of the latest simulation on one connection.
type reportedDrops struct{ sync.Map }

// reportedDrop records that a caller was told that a definition drops deleted events.
type reportedDrop struct {
	user, token uint64
	definition  [sha256.Size]byte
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

func newReportedDrop(x *request.Exchange, name string, body []byte) (reportedDrop, error) {
	d, err := projection.ParseDefinition(name, body)
	if err != nil {
		return reportedDrop{}, err
	}
	return reportedDrop{x.Caller.User, x.Caller.Number, sha256.Sum256(d.Canonical())}, nil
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
	return err == nil && reported == drop // the dry run reports an invalid definition
}
