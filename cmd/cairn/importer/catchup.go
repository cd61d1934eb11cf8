package importer

import (
	"cmp"
	"context"
	"encoding/binary"
	"encoding/json/jsontext"
	"fmt"
	"iter"
	"slices"

	"cairn/client"
	"cairn/cmd/cairn/cli"
	"cairn/event"
)

// catchUp finds the records of another store that a running cluster has or had, so that only the others are sent. The
// cluster would deduplicate them too, but only after writing their payloads to the Raft log, even erased ones. It is not
// safe for concurrent use.
type catchUp struct {
	ctx   context.Context // of the import
	c     *client.Client
	flags *Options

	// index has the state or fingerprint of each "event", and whether a record has "matched" it. For a stream it has:
	//
	//	deleted, purged  the log has deleted any of its events; has erased any, or deleted all
	//	read, forbidden  with byStream: it has been requested; the request was denied
	//	head             the highest version of the source that the log has
	//	sent, kept       a record was sent; a record was withheld, so no removal may be suggested
	//	begun            removals has passed an event that stays
	index counts

	byStream      bool     // the token may not read the whole log, so each stream is read on first use
	streams       []string // the streams that were read that way
	seesDeletions bool     // the token may read '$deletions'
	hasEvents     bool     // the log has or had application events
	unmatched     int      // live events of the log that no record has matched yet
	erasures      []string // commands that erase events that have changed at the source
}

// These are the states of an event in the index. Larger values are the fingerprints of live events.
const (
	stateUnknown = iota
	stateMissing
	stateErased
	stateDeleted
)

// fingerprint hashes the content of an event. Events whose fingerprints differ may still have equivalent JSON.
func fingerprint(e *event.Event) int {
	if e.Erased {
		return stateErased
	}
	parts := append(slices.Sorted(slices.Values(e.Tags)), e.Type, e.CorrelationID, e.CausationID, e.ContentType)
	for _, payload := range []jsontext.Value{slices.Clone(e.Data), slices.Clone(e.Meta)} {
		_ = payload.Compact() // binary data stays as it is
		parts = append(parts, string(payload))
	}
	sum := keyOf(parts...)
	hash := int(binary.LittleEndian.Uint32(sum[:]) >> 1) // 31 bits fit an int on every platform
	return max(hash, stateDeleted+1)
}

// events yields the application events of a stream, or of the whole log if stream is empty.
func (u *catchUp) events(stream string) iter.Seq2[event.Event, error] {
	all := u.c.AllEvents(u.ctx, event.Filter{}, client.ReadOptions{Raw: true})
	if stream != "" {
		all = u.c.AllOfStream(u.ctx, stream, client.ReadOptions{Raw: true})
	}
	return func(yield func(event.Event, error) bool) {
		all(func(e event.Event, err error) bool {
			return client.IsNotFound(err) || event.IsSystem(e.Stream) || yield(e, err)
		})
	}
}

func (u *catchUp) indexEvents(stream string) error {
	for e, err := range u.events(stream) {
		if err != nil {
			return err
		}
		u.hasEvents = true
		u.index.set(keyOf("event", e.Stream, e.ID), fingerprint(&e))
		if e.Erased {
			u.index.set(keyOf("purged", e.Stream), 1)
		} else {
			u.unmatched++
		}
	}
	return nil
}

// load indexes the log. It reads the deletions last, so that they include all events that the scan has missed.
func (u *catchUp) load() error {
	err := u.indexEvents("")
	u.byStream = cli.IsForbidden(err)
	if err != nil && !u.byStream {
		return err
	}

	err = eachDeletion(u.ctx, u.c, func(d event.DeletedStream, _ uint64) {
		u.hasEvents = true
		u.index.set(keyOf("deleted", d.Stream), 1)
		if d.Whole {
			u.index.set(keyOf("purged", d.Stream), 1)
		}
	})
	u.seesDeletions = !cli.IsForbidden(err)
	if !u.seesDeletions || client.IsNotFound(err) {
		return nil
	}
	return err
}

// state returns the state or the fingerprint of an event.
func (u *catchUp) state(stream, id string) (int, error) {
	if u.byStream && u.index.add(keyOf("read", stream), 1) == 0 {
		err := u.indexEvents(stream)
		switch {
		case cli.IsForbidden(err):
			u.index.set(keyOf("forbidden", stream), 1)
		case err != nil:
			return 0, err
		default:
			u.streams = append(u.streams, stream)
		}
	}

	key := keyOf("event", stream, id)
	state := u.index.get(key)
	if state != stateUnknown || u.byStream && u.index.get(keyOf("forbidden", stream)) > 0 {
		return state, nil
	}
	if len(id) > event.MaxID || u.seesDeletions && u.index.get(keyOf("deleted", stream)) == 0 {
		return stateMissing, nil
	}

	// The scan cannot see deleted events, so only a lookup distinguishes them from new ones.
	_, err := u.c.EventByID(u.ctx, stream, id, client.ReadOptions{Raw: true})
	switch {
	case wasDeleted(err):
		state = stateDeleted
	case err == nil || client.IsNotFound(err): // the cluster deduplicates an event that is newer than the index
		state = stateMissing
	default:
		return 0, err
	}
	u.index.set(key, state)
	return state, nil
}

// find returns the state of p in the log, and the stored event if its content differs. If the input lacks earlier events
// of the stream, one of them may have had the same ID, so find also decides whether p has a versioned ID.
func (u *catchUp) find(p *parsed) (state int, changed *event.Event, err error) {
	e := &p.event
	mayRepeatID := p.followsGap && u.flags.survey != nil
	if mayRepeatID {
		state, err = u.state(e.Stream, p.versionedID())
		if err != nil {
			return 0, nil, err
		}
		if state > stateMissing {
			e.ID = p.versionedID()
			mayRepeatID = false
		}
	}
	state, err = u.state(e.Stream, e.ID)
	if err != nil || state <= stateDeleted || state == fingerprint(e) {
		return state, nil, err
	}

	stored, err := u.c.EventByID(u.ctx, e.Stream, e.ID, client.ReadOptions{Raw: true})
	switch {
	case wasDeleted(err):
		return stateDeleted, nil, nil
	case err != nil || stored.Erased:
		return stateErased, nil, err
	case mayRepeatID && sourceTime(&stored) != "" && sourceTime(&stored) != p.sourceTime:
		e.ID = p.versionedID()
		return stateMissing, nil, nil
	case !e.Erased && isStoredAs(&stored, e):
		return state, nil, nil
	}
	return state, &stored, nil
}

// preview records the highest version of each stream that the log has.
func (u *catchUp) preview(p *parsed) error {
	if p.err != nil {
		return nil
	}
	state, _, err := u.find(p)
	if state > stateMissing {
		u.index.set(keyOf("head", p.event.Stream), p.version)
	}
	return err
}

// recognize sets p.found if the log has or had the event, and p.err if it must not be appended for another reason.
func (u *catchUp) recognize(p *parsed) {
	e := &p.event
	state, changed, err := u.find(p)
	err = cmp.Or(err, u.index.err)
	if err != nil {
		*p = ended(0, fmt.Errorf("compare line %d with the log: %w", p.line, err))
		return
	}

	p.found = client.Result{Duplicate: state > stateMissing, Erased: state == stateErased, Deleted: state == stateDeleted}
	if p.found.Duplicate && u.index.add(keyOf("matched", e.Stream, e.ID), 1) == 0 && state > stateDeleted {
		u.unmatched--
	}
	const force = " To append line N at the end of its stream, add --from-line N --to-line N"
	switch {
	case state == stateUnknown:
		p.note("warning: sent %s without a comparison, because the token may not read the streams: %s. Payloads of erased events may be in the Raft log again")
	case changed != nil && sourceTime(changed) != p.sourceTime:
		p.err = conflict(changed, e, false)
	case changed != nil:
		u.noteChange(p, changed)
	case p.found.Duplicate || u.flags.ErasedAnew || u.flags.From == u.flags.Table.Last:
	case p.isSnapshot && u.index.get(keyOf("purged", e.Stream)) > 0:
		p.err = skipped("warning: skipped %s with a snapshot that may contain data that the log has erased or deleted: %s." + force)
	case p.version < u.index.get(keyOf("head", e.Stream)):
		p.err = skipped("warning: skipped %s that the source has replaced or restored, because the log has later events of the stream: %s." + force)
	}

	if p.err != nil { // the log still needs the events that p replaces
		u.index.set(keyOf("kept", e.Stream), 1)
	} else if !p.found.Duplicate && u.hasEvents {
		u.index.set(keyOf("sent", e.Stream), 1)
	}
}
