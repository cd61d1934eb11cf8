package backup

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"slices"
	"strings"

	"cairn/event"
	"cairn/feature/archive"
	"cairn/fsm"
	eventlog "cairn/log"
	"cairn/snapshot"
	"cairn/snapshot/datadir"
)

// Finding is one problem in a backup.
type Finding struct {
	File   string `json:"file"`
	Offset int64  `json:"offset"` // byte offset in File; 0 may also mean the whole file
	What   string `json:"what"`
}

// Checked is the result of Check.
type Checked struct {
	Dir      string    `json:"folder"`
	Log      string    `json:"log"`
	Position uint64    `json:"position"` // position of the backup's last event
	Taken    string    `json:"taken"`
	Bytes    int64     `json:"bytes"`    // total size of the segments
	Findings []Finding `json:"findings"` // empty if the whole backup can be restored
	// Restorable is the last position that the trial restore reached, or 0 if it failed. RestorableTime is the time of
	// that event.
	Restorable     uint64 `json:"restorable_position"`
	RestorableTime string `json:"restorable_time,omitzero"`
	// StateUnused is the reason why the archived state was not used, if there is one.
	StateUnused string `json:"state_unused,omitzero"`
	// Others lists the directories of the other logs in the same location, which were not checked.
	Others []string `json:"other_logs,omitempty"`
}

// Check performs a trial restore and discards the result. If it finds corruption, it verifies the remaining files too,
// and restores the events before the corruption. It uses the options that Find sets, plus FS, Data, Now and Progress.
// Data is a scratch directory that Check creates and removes. It needs space for the state, and for the events only if
// the restore must rewrite them. Check may run concurrently with a Run into the same backup directory.
//
// An error means that the check could not be performed: there is no backup, a newer release wrote it, a file is
// unreadable, or ctx was cancelled.
func Check(ctx context.Context, o RestoreOptions) (*Checked, error) {
	c := &Checked{Dir: o.From, Findings: []Finding{}}
	r, err := rehearse(ctx, o)
	if r.manifest != nil {
		c.describe(r)
	}
	if damaged, ok := errors.AsType[*DamagedError](err); ok {
		if err := r.verifyAll(ctx); err != nil {
			return c, err
		}
		if len(r.damaged) == 0 { // each file is intact, but the files are inconsistent with each other
			r.noteDamage(o.From, damaged.Cause)
		}
		c.add(r.damaged...)
		if damaged.Position == 0 {
			return c, nil
		}
		o.Position = damaged.Position
		r, err = rehearse(ctx, o)
	}
	c.add(r.damaged...)
	if r.stateDamage != nil {
		c.add(*r.stateDamage)
	}
	switch {
	case errors.As(err, new(*UncoveredError)), archive.IsDamage(err) && r.manifest != nil:
		c.add(finding(o.From, err))
		return c, nil
	case err != nil && r.manifest == nil && len(c.Findings) > 0: // the manifest is corrupt and cannot be rebuilt from the segments
		return c, nil
	case err != nil:
		return c, err
	case r.lostPayloadCount > 0:
		c.add(Finding{File: o.From, What: fmt.Sprintf("the data of %d events is gone, and no erasure or deletion explains it", r.lostPayloadCount)})
	}
	c.Restorable = r.restorePosition
	c.RestorableTime = event.FormatTime(r.lastTime)
	c.StateUnused = r.stateUnused
	return c, c.findUnerased(r)
}

// findUnerased adds a finding for each file of an archive that has a payload although its erasure was complete. A restore hides
// such a payload, so the trial does not notice it.
func (c *Checked) findUnerased(r *restore) error {
	from, archived := r.FromFS.(*archive.Dir)
	if !archived || from.Swept == 0 || len(c.Findings) > 0 { // damage may hide erasures
		return nil
	}
	found, err := from.FindUnerased(r.ownErasures.PositionsThrough(from.Swept), r.wiped)
	for _, u := range found {
		c.add(Finding{File: u.File, Offset: u.Offset, What: fmt.Sprintf("%s %d", hasErasedPayload, u.Position)})
	}
	return err
}

const hasErasedPayload = "it has the payload of the erased event at position"

// HasErasedPayloads reports whether the findings concern payloads that should be gone. There are then no others.
func (c *Checked) HasErasedPayloads() bool {
	return len(c.Findings) > 0 && strings.HasPrefix(c.Findings[0].What, hasErasedPayload)
}

// Files returns the paths of the corrupt files. It omits findings about missing files or the backup as a whole.
func (c *Checked) Files() (files []string) {
	for _, f := range c.Findings {
		if f.File != c.Dir && f.What != isMissing && path.Base(f.File) != "recent" { // a finding for the recent/ directory reports a missing file
			files = append(files, f.File)
		}
	}
	return files
}

// describe fills in the fields that come from the backup's manifest and from the list of logs in its location.
func (c *Checked) describe(r *restore) {
	c.Log = r.manifest.Log
	c.Position = r.manifest.Position
	c.Taken = r.manifest.Taken
	for _, s := range r.manifest.Segments {
		c.Bytes += s.Size
	}
	if r.survey == nil || r.survey.Named != nil {
		return
	}
	for _, other := range r.survey.Logs {
		if other != r.chosen {
			c.Others = append(c.Others, other.Place)
		}
	}
}

// add appends findings, keeping at most one per file.
func (c *Checked) add(findings ...Finding) {
	for _, f := range findings {
		if !slices.ContainsFunc(c.Findings, func(known Finding) bool { return known.File == f.File }) {
			c.Findings = append(c.Findings, f)
		}
	}
}

// rehearse restores the log and state into a scratch directory, without creating a startable node. It reads sealed
// segments in place rather than copying them.
func rehearse(ctx context.Context, o RestoreOptions) (r *restore, err error) {
	r = newRestore(o)
	r.lent = &lentFS{FS: o.FS, from: r.FromFS, files: map[string]string{}}
	r.FS = eventlog.Unpacked(r.lent)
	r.KeepTokens = true
	r.copied = r.FS.PathJoin(r.Data, "copied")
	if err := r.prepare(ctx); err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, o.FS.RemoveAll(r.Data)) }()
	if err := snapshot.MakeDir(r.FS, r.Data, 0o700); err != nil {
		return r, err
	}
	d, err := datadir.Open(r.FS, r.FS.PathJoin(r.Data, "node"), datadir.Options{Version: fsm.SupportedVersion, Build: r.Build})
	if err != nil {
		return r, err
	}
	images, err := snapshot.OpenImages(r.FS, d.Log(), d.Snapshots())
	if err == nil {
		_, err = r.fill(ctx, d, images)
	}
	return r, errors.Join(err, d.Close())
}

// verifyAll verifies the segments beyond the point that the restore reached, and records any corruption.
func (r *restore) verifyAll(ctx context.Context) error {
	for _, s := range r.manifest.Segments {
		if s.Last <= r.restorePosition {
			continue
		}
		if err := ctx.Err(); err != nil {
			return err
		}
		if _, err := verify(r.FromFS, r.path(s), s); archive.IsDamage(err) {
			r.noteDamage(r.path(s), r.explain(s, err))
		} else if err != nil {
			return err
		}
		r.Progress("verify", s.Last, r.manifest.Position)
	}
	return nil
}

const isMissing = "it is missing"

func finding(file string, err error) Finding {
	var damage *eventlog.CorruptError
	switch {
	case errors.As(err, &damage):
		return Finding{file, damage.Offset, damage.Reason}
	case errors.Is(err, os.ErrNotExist):
		return Finding{file, 0, isMissing}
	}
	return Finding{file, 0, err.Error()}
}
