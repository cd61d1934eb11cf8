package archive

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"

	"cairn/internal/sleep"
)

// adoptedFile records an operator's statement that a log has replaced the earlier ones. Only Adopt writes it, with new
// contents each time. Its first line is "adopted" and a random ID, and its second is adoption.Stopped as JSON.
const adoptedFile = "adopted"

const (
	// firstUploadTime is how long AdoptPlace waits for the first upload of a log whose node has just been started.
	firstUploadTime = 20 * time.Second
	firstUploadPoll = 500 * time.Millisecond
)

// adoption is the contents of adoptedFile.
type adoption struct {
	// Stopped has the earlier logs that outlived the start of the adopted one, but were then found to have stopped. It maps
	// Summary.Name to Summary.Alive, so a later heartbeat cancels the entry.
	Stopped map[string]time.Time `json:"stopped"`
}

// readAdoption returns nil if the log in dir was never adopted.
func readAdoption(ctx context.Context, store Store, dir string) (*adoption, error) {
	b, err := readOptional(ctx, store, dir+"/"+adoptedFile)
	if err != nil || len(b) == 0 {
		return nil, err
	}
	var a adoption
	if _, details, _ := bytes.Cut(b, []byte("\n")); json.Unmarshal(details, &a) != nil { // earlier releases write only the first line
		return &adoption{}, nil
	}
	return &a, nil
}

// ErrNotAdopted means that no operator has confirmed that this cluster replaces the one whose files it would modify.
var ErrNotAdopted = errors.New("this cluster may be a copy, so it does not modify the original's archive")

func (a *Archiver) notAdopted() error {
	return fmt.Errorf("%w. If it has replaced the original, run %s; otherwise give it a different -archive", ErrNotAdopted, a.adoptCommand())
}

func (a *Archiver) adoptCommand() string { return "'cairn cluster adopt-archive " + a.Place() + "'" }

// Adopt records that the cluster that now runs the log in directory dir has replaced its original. stopped lists the
// earlier logs that ran beside it, and are known to have stopped. Adopt returns the files that it has written.
func Adopt(ctx context.Context, store Store, dir string, stopped ...*Summary) (written []string, err error) {
	a := adoption{Stopped: map[string]time.Time{}}
	for _, l := range stopped {
		a.Stopped[l.Name] = l.Alive.UTC()
	}
	details, err := json.Marshal(a)
	if err != nil {
		return nil, err
	}

	files, err := store.List(ctx, dir+"/")
	files = slices.DeleteFunc(files, func(f File) bool { return !strings.HasPrefix(inLog(f), claimPrefix) })
	for _, f := range append(files, File{Name: dir + "/" + adoptedFile}) { // overwrite claims, because the store may forbid deletes
		text := fmt.Sprintf("adopted %s\n%s\n", uuid.NewString(), details)
		err = errors.Join(err, store.Put(ctx, f.Name, strings.NewReader(text), false))
		written = append(written, store.String(f.Name))
	}
	return written, err
}

// RunningError means that an adoption was recorded, but does not apply to earlier logs that still send heartbeats.
type RunningError struct{ Places []string }

func (e *RunningError) Error() string {
	return fmt.Sprintf("a cluster still uses %s, so erasures do not modify that log, and a restore needs --log. "+
		"If that is the old cluster, stop it and run this command again", strings.Join(e.Places, " and "))
}

// OlderLogError means that an adoption was recorded, but does not apply to a log that began after the adopted one.
type OlderLogError struct{ Later string }

func (e *OlderLogError) Error() string {
	return fmt.Sprintf("an adoption does not replace a log that was restored later. If your cluster runs that log, run 'cairn cluster adopt-archive %s'. "+
		"If you have abandoned it, delete that directory, because restores may select it or need --log, and erasures of its events cannot complete", e.Later)
}

// AdoptPlace is Adopt for the path or URL of a log's directory. If an earlier log has run beside that one, it waits until the
// earlier log has missed two heartbeats, and returns a *RunningError if it has sent one. It returns an *OlderLogError if
// place is not the latest log.
func AdoptPlace(ctx context.Context, place string) ([]string, error) {
	s, err := awaitFirstUpload(ctx, strings.TrimRight(place, "/"))
	if err != nil {
		return nil, err
	}
	if s.Named == nil || s.Named.ByHand {
		return nil, &SeveralError{place, "it is not the archive directory of one log", s.Logs}
	}

	var stopped []*Summary
	var running []string
	for _, other := range s.earlier(s.Named) {
		if other.Log == s.Named.Log || !other.Alive.After(s.Named.Began) {
			continue
		}
		isSilent, err := s.staysSilent(ctx, other)
		if err != nil {
			return nil, err
		}
		if isSilent {
			stopped = append(stopped, other)
		} else {
			running = append(running, other.Place)
		}
	}
	written, err := Adopt(ctx, s.store, s.Named.archived.dir, stopped...)
	if err != nil {
		return written, err
	}
	if len(running) > 0 {
		return written, &RunningError{running}
	}
	for _, later := range s.live(s.distinct(), time.Time{}) {
		if related(later, s.Named) && s.Named.before(later) {
			return written, &OlderLogError{later.Place}
		}
	}
	return written, nil
}

// staysSilent waits until l has missed two heartbeats, and reports whether it has stored nothing since the survey.
func (s *Survey) staysSilent(ctx context.Context, l *Summary) (bool, error) {
	wait := min(time.Until(l.silentAt()), 2*l.beat.Every) // its clock may be ahead
	if err := sleep.For(ctx, max(wait, 0)); err != nil {
		return false, err
	}
	now, err := summarize(ctx, s.store, l.archived, false)
	return err == nil && !now.Alive.After(l.Alive), err
}

// awaitFirstUpload is like SurveyPlace, but waits if place may be the directory of a restored log that is not uploaded yet.
func awaitFirstUpload(ctx context.Context, place string) (*Survey, error) {
	parent, dir, _ := cutLast(place)
	for deadline := time.Now().Add(firstUploadTime); ; {
		s, err := SurveyPlace(ctx, place)
		isPending := err == nil && s.Named != nil && len(s.Named.Ancestors) > 0 && s.Named.Began.IsZero()
		if errors.Is(err, ErrNone) && uuid.Validate(dir) == nil {
			_, parentErr := SurveyPlace(ctx, parent)
			isPending = parentErr == nil
			err = fmt.Errorf("%w: check the log ID, and start the log's nodes with this archive first", err)
		}
		if !isPending || time.Now().After(deadline) {
			return s, err
		}
		if err := sleep.For(ctx, firstUploadPoll); err != nil {
			return nil, err
		}
	}
}
