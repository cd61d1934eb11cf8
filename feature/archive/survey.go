package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"github.com/google/uuid"

	"cairn/event"
	eventlog "cairn/log"
)

// Survey describes the logs in an archive location and how they are related. A location can hold ancestors, copies and
// a manual backup in addition to the live log. The methods in choose.go select among them.
type Survey struct {
	Place string
	Logs  []*Summary // ordered by latest event, newest first
	// Named is the log whose directory the caller specified, or nil if the caller specified the parent directory.
	Named *Summary
	// Unseen is the reason why logs other than Named may be missing from Logs, or nil if Logs is complete.
	Unseen error

	store  Store
	common map[[2]*Summary]uint64 // last shared position, for pairs of logs whose IDs do not determine it
}

// SurveyPlace surveys a directory or s3://BUCKET/PREFIX, which is either the nodes' -archive location or one log's
// directory in it. It retries failed requests, and returns ErrNone if there is no archive.
func SurveyPlace(ctx context.Context, place string) (*Survey, error) {
	place = strings.TrimRight(place, "/")
	store, err := NewStore(place)
	if err != nil {
		return nil, err
	}
	s, placeErr := SurveyStore(ctx, Retrying(store), "")
	parent, last, ok := cutLast(place)
	if !ok || !errors.Is(placeErr, ErrNone) {
		return s, placeErr
	}

	// place has no logs below it, so it may be the directory of one log.
	store, err = NewStore(parent)
	if err != nil {
		return nil, err
	}
	s, err = SurveyStore(ctx, Retrying(store), last)
	if errors.Is(err, ErrNone) || errors.Is(err, errNotMounted) { // only the parent failed the mount check, so report ErrNone for place
		err = placeErr
	}
	return s, err
}

// SurveyStore surveys the logs in a store. If named is not empty, it selects a log's directory, and errors in reading
// other logs are recorded in Unseen rather than returned.
func SurveyStore(ctx context.Context, store Store, named string) (*Survey, error) {
	s := &Survey{Place: strings.TrimRight(store.String(""), "/"), store: store, common: map[[2]*Summary]uint64{}}
	found, err := s.find(ctx, named)
	if err != nil {
		return nil, err
	}

	for _, entry := range found {
		log, err := summarize(ctx, store, entry, len(found) > 1)
		if err != nil {
			err = fmt.Errorf("inspect the archive %s: %w", store.String(entry.dir), err)
		}
		switch {
		case err != nil && (named == "" || entry.dir == named):
			return nil, err
		case err != nil:
			s.Unseen = errors.Join(s.Unseen, err)
			continue
		case named != "" && entry.dir == named:
			s.Named = log
		}
		s.Logs = append(s.Logs, log)
	}

	slices.SortStableFunc(s.Logs, func(a, b *Summary) int { return cmp.Or(b.Time.Compare(a.Time), cmp.Compare(b.Position, a.Position)) })
	if err := s.findPartings(ctx); err != nil {
		if named == "" {
			return nil, err
		}
		s.Unseen = errors.Join(s.Unseen, err)
	}
	return s, nil
}

// find returns the directories with logs. At least one of them is an archive.
func (s *Survey) find(ctx context.Context, named string) ([]archived, error) {
	errNoArchive := fmt.Errorf("%s: %w", s.Place, ErrNone)
	if named != "" {
		m, err := findMark(ctx, s.store, named)
		if errors.Is(err, fs.ErrNotExist) || err == nil && m.Format != Format {
			err = errNoArchive
		}
		if err != nil {
			return nil, err
		}
		var others []archived
		if uuid.Validate(named) == nil { // any other name indicates a copied directory, whose siblings are unrelated
			others, s.Unseen = archives(ctx, s.store)
		}
		others = slices.DeleteFunc(others, func(a archived) bool { return a.dir == named })
		return append(others, archived{named, m}), nil
	}

	found, err := archives(ctx, s.store)
	if len(found) == 0 && (err == nil || errors.Is(err, fs.ErrNotExist)) {
		err = errNoArchive
	}
	if err != nil || IsBucket(s.store.String("")) {
		return found, err
	}
	top, hasTop, err := topLevel(ctx, s.store)
	if hasTop {
		found = append(found, top)
	}
	return found, err
}

// Common returns the last position up to which two logs are known to have the same events, or 0 if they share none.
func (s *Survey) Common(a, b *Summary) uint64 {
	if position, compared := s.common[[2]*Summary{a, b}]; compared {
		return position
	}
	return min(a.History.Common(b.History), a.Stored, b.Stored)
}

// related reports whether two logs come from the same first event.
func related(a, b *Summary) bool { return a.Log != "" && a.History.Common(b.History) > 0 }

// continues reports whether other is an ancestor of l.
func (l *Summary) continues(other *Summary) bool {
	return slices.ContainsFunc(l.Ancestors, func(a event.Ancestor) bool { return a.Log == other.Log })
}

// hasTwin reports whether another archive has l's log ID, which happens when a cloned machine uses the same location.
func (s *Survey) hasTwin(l *Summary) bool {
	return slices.ContainsFunc(s.Logs, func(other *Summary) bool { return other != l && other.Log == l.Log && !other.ByHand && !l.ByHand })
}

// findPartings compares events to find where two logs diverge, for each pair whose IDs and ancestry do not determine
// that.
func (s *Survey) findPartings(ctx context.Context) error {
	var errs error
	for i, a := range s.Logs {
		for _, b := range s.Logs[:i] {
			if !related(a, b) {
				continue
			}
			byID := a.History.Common(b.History)
			last := min(a.Position, b.Position)
			// One ID can denote two histories. A recovered log may also share more events with its ancestor than its
			// ancestry records.
			sharedID := a.Log == b.Log || s.hasTwin(a) || s.hasTwin(b)
			unsure := sharedID || a.ByHand || b.ByHand
			recovered := byID < min(last, max(a.inherited, b.inherited)) && (a.continues(b) || b.continues(a))
			if !unsure && !recovered {
				continue
			}

			position, err := s.compare(ctx, a, b, last)
			if err == nil || unsure {
				s.common[[2]*Summary{a, b}] = position
				s.common[[2]*Summary{b, a}] = position
			}
			if err != nil && !IsDamage(err) {
				errs = errors.Join(errs, fmt.Errorf("compare %s with %s: %w", a.Place, b.Place, err))
			}
		}
	}
	return errs
}

// compare returns the last position, at most last, at which a and b have the same event. Both logs must contain last.
func (s *Survey) compare(ctx context.Context, a, b *Summary, last uint64) (position uint64, err error) {
	var logs []*eventlog.Log
	for _, l := range []*Summary{a, b} {
		d, err := s.Open(ctx, l)
		if err != nil {
			return 0, err
		}
		log, err := d.log(l.Position)
		if err != nil {
			return 0, err
		}
		defer log.Close() // read-only, so the error is irrelevant
		logs = append(logs, log)
	}
	return common(logs[0], logs[1], last)
}

// Open opens one of the logs. ctx must last as long as the Dir.
func (s *Survey) Open(ctx context.Context, l *Summary) (*Dir, error) { return l.open(ctx, s.store) }

// IsDamage reports whether err means that a file is corrupt or missing. Any other error leaves the file's condition
// unknown.
func IsDamage(err error) bool {
	return errors.As(err, new(*eventlog.CorruptError)) || errors.Is(err, fs.ErrNotExist)
}
