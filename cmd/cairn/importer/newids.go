package importer

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"io"
	"os"
	"strconv"
	"strings"

	"cairn/event"
)

// A log remembers every ID permanently, so an erased or deleted event can only be imported again under a variant of its
// ID: 17, 17~2, 17~3. The number of a variant is its attempt. An import uses the first variant that the log has not
// removed, so a repeated import chooses the same one, and an import after another removal chooses the next.

// nextID returns a variant of an ID. If the suffix does not fit, a digest replaces the ID.
func nextID(id string, attempt int) string {
	if attempt < 2 {
		return id
	}
	suffix := "~" + strconv.Itoa(attempt)
	if len(id)+len(suffix) > event.MaxID {
		sum := sha256.Sum256([]byte(id))
		return hex.EncodeToString(sum[:]) + suffix
	}
	return id + suffix
}

// attemptOf returns which variant of id the given one is, or 1 if it is not a later variant.
func attemptOf(variant, id string) int {
	attempt, _ := strconv.Atoi(variant[strings.LastIndexByte(variant, '~')+1:])
	if attempt < 2 || nextID(id, attempt) != variant {
		return 1
	}
	return attempt
}

// newIDs holds the variants that a comparison has chosen for the events of a file. It is not safe for concurrent use.
type newIDs struct {
	updatesReferences bool // the references of appended events follow the new IDs

	// attempts has these keys:
	//
	//	event, STREAM, ID      the variant for that event
	//	cause, ID              the variant for an event with that ID in any stream
	//	root, ID               likewise, for an event without a correlation ID, whose own ID serves as one
	//	stored, STREAM, ID, N  the variant in attribute N of the copy that the log already has
	attempts counts
}

// add records the result of comparing an event.
func (n *newIDs) add(r *comparedEvent) {
	e := &r.event
	if r.attempt < 2 && !n.updatesReferences {
		return
	}
	attempt := max(r.attempt, 1)
	n.attempts.set(keyOf("event", e.Stream, e.ID), attempt)
	if n.updatesReferences && n.attempts.get(keyOf("cause", e.ID)) == 0 { // for references that precede their target
		n.addTarget(e, attempt)
	}
	for i, reference := range r.references {
		n.attempts.set(keyOf("stored", e.Stream, e.ID, strconv.Itoa(i)), reference)
	}
}

// addTarget makes e the event that other streams mean by its ID.
func (n *newIDs) addTarget(e *event.Event, attempt int) {
	n.attempts.set(keyOf("cause", e.ID), attempt)
	if e.CorrelationID == "" {
		n.attempts.set(keyOf("root", e.ID), attempt)
	}
}

// idOf returns the ID under which an event of the file is imported.
func (n *newIDs) idOf(e *event.Event) (string, error) {
	attempt := n.attempts.get(keyOf("event", e.Stream, e.ID))
	return nextID(e.ID, attempt), n.attempts.err
}

// apply replaces the ID and the references of the file's next event. An event that the log already has gets the stored
// references, so that it is recognized as a duplicate.
func (n *newIDs) apply(e *event.Event) error {
	for i, reference := range e.Attributes() {
		if *reference == "" {
			continue
		}
		attempt := n.attempts.get(keyOf("stored", e.Stream, e.ID, strconv.Itoa(i)))
		if attempt == 0 && n.updatesReferences {
			attempt = n.targetAttempt(e, reference)
		}
		*reference = nextID(*reference, attempt)
	}

	attempt := n.attempts.get(keyOf("event", e.Stream, e.ID))
	if attempt > 0 && n.updatesReferences {
		n.addTarget(e, attempt)
	}
	e.ID = nextID(e.ID, attempt)
	return n.attempts.err
}

// targetAttempt returns the variant for the event that an attribute of e refers to, or 0 if the file lacks that event. IDs
// are unique only within a stream, so a cause is the event in e's own stream, or else the latest one with that ID.
func (n *newIDs) targetAttempt(e *event.Event, reference *string) int {
	inStream := keyOf("event", e.Stream, *reference)
	switch reference {
	case &e.CorrelationID:
		return n.attempts.get(keyOf("root", *reference))
	case &e.CausationID:
		return cmp.Or(n.attempts.get(inStream), n.attempts.get(keyOf("cause", *reference)))
	}
	return n.attempts.get(inStream)
}

// close removes the temporary files. n may be nil.
func (n *newIDs) close() error {
	if n == nil {
		return nil
	}
	return n.attempts.close()
}

// chooseNewIDs compares a file with the log, and fails if the copies would corrupt rows. It lists the erasures that they undo.
// It returns nil unless the flags ask to import removed events again.
func (im *importer) chooseNewIDs(ctx context.Context, regular *os.File) (*newIDs, error) {
	check := im.newReimportCheck()
	defer func() { _ = check.seen.close() }() // a failure only leaves temporary files behind

	undone := &undoneErasures{flags: im.flags, lines: map[*erasure]*lineList{}}
	var checkErr error // reported after the erasures, because keeping one may resolve it
	compared := func(ctx context.Context, batch []*comparedEvent) error {
		if checkErr == nil {
			checkErr = check.add(ctx, batch)
		}
		undone.add(batch)
		return nil
	}
	s := im.newComparison(func(int, error) {}, compared) // the final pass reports conflicts
	if s.ids == nil {
		return nil, nil
	}
	if _, err := regular.Seek(0, io.SeekStart); err != nil {
		return nil, err
	}
	err := im.preview(ctx, regular, func(p *parsed) error {
		if p.err == nil {
			s.add(p)
		}
		if p.fatal || s.full() {
			return s.finish(ctx, im.existing.c)
		}
		return nil
	})
	if err == nil {
		undone.print()
		err = checkErr
	}
	if err == nil {
		err = check.finish(ctx)
	}
	if err != nil {
		return nil, errors.Join(err, s.ids.close())
	}
	return s.ids, nil
}
