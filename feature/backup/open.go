package backup

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"golang.org/x/sync/errgroup"

	"cairn/event"
	"cairn/feature/archive"
	"cairn/internal/abspath"
	eventlog "cairn/log"
)

// Open returns the file system and directory of the backup or archive at place. It is a shorthand for Find without a
// restore point.
func Open(ctx context.Context, place string) (fs vfs.FS, dir string, err error) {
	var o RestoreOptions
	err = o.Find(ctx, place, "")
	return o.FromFS, o.From, err
}

// Find sets From and FromFS to the log at place that contains the requested Time and Position. place is a backup
// directory, or the nodes' -archive location (a directory or s3://BUCKET/PREFIX), optionally followed by a log ID. name
// selects one of several logs. If it is empty and the choice is ambiguous, Find returns an *archive.SeveralError. An
// archive is opened read-only, and ctx must remain valid while it is in use.
func (o *RestoreOptions) Find(ctx context.Context, place, name string) (err error) {
	if !archive.IsBucket(place) {
		if _, err := os.Stat(place); err != nil && archive.IsRemote(place) { // accept an existing URL-like directory, because older releases created those
			return fmt.Errorf("%s is neither a directory nor s3://BUCKET/PREFIX: mount or copy it, and name that directory", place)
		}
		place, err = abspath.OfStored(place, func(path string) bool {
			_, err := os.Stat(path)
			return err == nil
		})
		if err != nil {
			return err
		}
		if info, err := os.Stat(place); err == nil && !info.IsDir() {
			return fmt.Errorf("%s is a file: if it is the output of 'cairn backup -', unpack it with tar into an empty directory, and name that directory", place)
		}
	}

	o.FromFS = eventlog.Disk
	o.From = place
	wantsTop := name == "" || name == archive.TopName
	survey, err := archive.SurveyPlace(ctx, place)
	if err != nil && !wantsTop { // the named log may be restorable even if other logs are unreadable
		survey, err = archive.SurveyPlace(ctx, strings.TrimRight(place, "/")+"/"+name)
	}
	if errors.Is(err, archive.ErrNone) && !archive.IsBucket(place) && wantsTop {
		return nil // assume a manual backup; reading it reports any missing files
	}
	if err != nil {
		return err
	}
	return o.choose(ctx, survey, name)
}

// choose implements Find, given the list s of the logs in the location. FromFS must hold the manual backup, if there is one.
func (o *RestoreOptions) choose(ctx context.Context, s *archive.Survey, name string) (err error) {
	o.chosen, err = s.Choose(ctx, archive.Wish{Name: name, Time: o.Time, Position: o.Position, Log: o.PositionLog})
	if err != nil {
		return err
	}
	o.survey = s
	o.From = o.chosen.Place
	if o.chosen.ByHand {
		return nil
	}
	files, err := s.Open(ctx, o.chosen)
	if err != nil {
		return err
	}
	o.FromFS, o.From, err = describe(ctx, files)
	return err
}

// Unconfirmed returns the log that Find has selected and its original, if the former may be a test copy. It returns two empty
// strings otherwise, and if the caller has named the log's directory.
func (o *RestoreOptions) Unconfirmed() (selected, original string) {
	if o.survey == nil || o.survey.Named != nil {
		return "", ""
	}
	source := o.survey.Unconfirmed(o.chosen)
	if source == nil {
		return "", ""
	}
	return o.chosen.Name, source.Name
}

// describeAtOnce is the number of segment footers that describe reads concurrently.
const describeAtOnce = 16

// describe synthesizes a manifest for an archive and adds it to files. Archives store no manifest, because it would
// always be out of date.
func describe(ctx context.Context, files *archive.Dir) (vfs.FS, string, error) {
	dir := files.Path()
	manifest := Manifest{Format: successionFormat, Log: files.Log, Position: max(files.Sealed, files.Last)}
	if manifest.Position == 0 && len(files.Finished) == 0 {
		return nil, "", fmt.Errorf("the archive %s has no events yet: %w", dir, ErrNone)
	}

	manifest.Segments = make([]Segment, len(files.Finished))
	lastTimes := make([]int64, len(files.Finished))
	g, _ := errgroup.WithContext(ctx)
	g.SetLimit(describeAtOnce)
	for i, base := range files.Finished {
		g.Go(func() error {
			segment := &manifest.Segments[i]
			*segment = Segment{Name: eventlog.SegmentName(base), Base: base, Last: files.Sealed, Hash: damagedHash}
			if i+1 < len(files.Finished) {
				segment.Last = files.Finished[i+1] - 1
			}

			path := files.SegmentPath(base)
			info, err := eventlog.SealedInfo(files, path)
			if errors.As(err, new(*eventlog.CorruptError)) {
				err = nil // the corruption is reported when the segment is read
			} else if err == nil {
				segment.Last = info.Last
				segment.Hash = hex.EncodeToString(info.Hash[:])
				segment.Size = info.Size
				lastTimes[i] = info.LastTime
			}
			if st, statErr := files.Stat(path); statErr == nil && segment.Size == 0 {
				segment.Size = max(st.Size(), 1) // a zero size would invalidate the manifest, although only this file is corrupt
			}
			return err
		})
	}
	if err := g.Wait(); err != nil {
		return nil, "", err
	}

	for _, base := range manifest.makeContiguous() {
		files.Stray = append(files.Stray, files.SegmentPath(base))
	}
	lastTime := int64(0)
	if n := len(lastTimes); n > 0 {
		lastTime = lastTimes[n-1]
	}
	if files.Last > files.Sealed {
		segment := Segment{Name: eventlog.SegmentName(files.Sealed + 1), Base: files.Sealed + 1, Last: files.Last, Size: 1}
		if end, err := eventlog.PrefixTo(files, files.PathJoin(dir, logName, segment.Name), segment.Last); err == nil {
			segment.Size = end.Size
			lastTime = end.Time
		}
		manifest.Segments = append(manifest.Segments, segment)
	}

	manifest.Taken = event.FormatTime(time.Unix(0, lastTime).UnixNano())
	b, err := json.Marshal(manifest)
	if err != nil {
		return nil, "", err
	}
	files.Add(manifestName, b)
	return files, dir, nil
}

// damagedHash is the placeholder hash of a segment with an unreadable footer. It matches no real segment.
const damagedHash = "unknown"

// makeContiguous removes the segments that begin inside an earlier one, and returns their first positions. It fills
// gaps with placeholders, so that a check reports the missing segments and a restore can stop before them.
func (m *Manifest) makeContiguous() (stray []uint64) {
	var contiguous []Segment
	nextBase := uint64(1)
	for _, s := range m.Segments {
		if len(contiguous) > 0 && s.Base < nextBase {
			stray = append(stray, s.Base)
			continue
		}
		if s.Base > nextBase {
			contiguous = append(contiguous, Segment{Name: eventlog.SegmentName(nextBase), Base: nextBase, Last: s.Base - 1, Size: 1, Hash: damagedHash})
		}
		contiguous = append(contiguous, s)
		nextBase = s.Last + 1
	}
	m.Segments = contiguous
	return stray
}
