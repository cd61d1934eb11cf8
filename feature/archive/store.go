package archive

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	eventlog "cairn/log"
)

// Format is the format number in an archive's BACKUP file.
const Format = 3

// LastFormat is the highest format number that this release supports. All numbers up to it except Format denote manual
// backups.
const LastFormat = 4

// HeadFile is the name of the signed tree head in archives and manual backups.
const HeadFile = "tree-head"

// marker is the name of the file that identifies the log in a directory.
const marker = "BACKUP"

const (
	finishedDir = "log/"
	recentDir   = "recent/"
	suffix      = ".seg"
)

// Store holds files by name; '/' separates directories. Its errors wrap fs.ErrNotExist if there is
// no such file.
type Store interface {
	// Put stores a file atomically. When it returns nil, the file is durable and visible to Get and List. After an
	// error, the file may still appear later. Put overwrites an existing file, unless fresh is true and the store
	// detects the file, in which case it returns fs.ErrExist.
	Put(ctx context.Context, name string, data Contents, fresh bool) error
	// Get returns up to size bytes of a file from offset on.
	Get(ctx context.Context, name string, offset, size int64) ([]byte, error)
	// GetSame is like Get for a file returned by List. It returns ErrReplaced if the file has since been replaced.
	GetSame(ctx context.Context, f File, offset, size int64) ([]byte, error)
	// List returns the entries of dir, sorted by name. Names of subdirectories end with '/'. A missing directory has no
	// entries. dir must be "" or end with '/'.
	List(ctx context.Context, dir string) ([]File, error)
	// Delete removes a file. A missing file is not an error.
	Delete(ctx context.Context, name string) error
	// Purge removes noncurrent versions and partial uploads of the files in dir that match wanted. It returns a
	// *LockedError if a retention period prevents that.
	Purge(ctx context.Context, dir string, wanted func(name string) bool) error
	// String returns the path or URL of a file, for messages.
	String(name string) string
}

// Contents is the data of a file to upload, such as an *eventlog.Excerpt or a *bytes.Reader. A Store calls WriteTo once
// to get the authoritative bytes, and may read them again with ReadAt.
type Contents interface {
	io.WriterTo
	io.ReaderAt
	Size() int64
}

// File is a file in a store.
type File struct {
	Name string
	Size int64
	MD5  string // the ETag, usually the hexadecimal MD5 of the contents; some stores return another value or none

	Modified int64 // modification time in Unix nanoseconds; 0 if changes are detected through MD5
	Cold     bool  // the file is in cold storage, so reads may fail with ErrCold
}

// ErrUnknown means that the outcome of a Put is not known: the file may still appear.
var ErrUnknown = errors.New("the store did not answer")

// ErrReplaced means that a file was replaced after it was listed.
var ErrReplaced = errors.New("the file was replaced meanwhile")

// ErrReadOnly means that a store does not allow deletes.
var ErrReadOnly = errors.New("the store does not allow deletion")

// LockedError means that Object Lock retains old versions of files until the given time.
type LockedError struct{ Until time.Time }

func (e *LockedError) Error() string {
	return "the store keeps old versions of files until " + e.Until.UTC().Format(time.RFC3339)
}

// part identifies an archived file by the range of events, all from one segment, that it contains.
// A sealed segment is named log/FIRST.seg, and an excerpt of the active segment recent/FIRST-LAST.seg.
type part struct {
	first, last uint64
	finished    bool // the file is a whole sealed segment, whose name omits the last position
}

func (p part) name() string {
	if p.finished {
		return finishedDir + eventlog.SegmentName(p.first)
	}
	return recentDir + strings.TrimSuffix(eventlog.SegmentName(p.first), suffix) + "-" + eventlog.SegmentName(p.last)
}

// ReadSegment returns the file of a sealed segment, which may be compressed. It does not verify it. It returns when ctx
// ends, even if a mounted directory hangs, and leaves at most one read behind.
func (a *Archiver) ReadSegment(ctx context.Context, name string) ([]byte, error) {
	if a.fetching.Swap(true) {
		return nil, errors.New("the archive has not responded to an earlier read")
	}
	var b []byte
	path := a.dir() + "/" + finishedDir + name
	ended := make(chan error, 1)
	go func() {
		var err error
		b, err = a.Store.Get(ctx, path, 0, maxFile)
		a.fetching.Store(false)
		ended <- err
	}()
	select {
	case err := <-ended:
		return b, err
	case <-ctx.Done():
		return nil, fmt.Errorf("read %s: %w", a.Store.String(path), ctx.Err())
	}
}

func (p part) events() uint64 { return p.last - p.first + 1 }

// parseName is the inverse of part.name. For a sealed segment, p.last is zero.
func parseName(name string) (p part, ok bool) {
	digits := strings.TrimSuffix(name, suffix)
	var first, last string
	first, p.finished = strings.CutPrefix(digits, finishedDir)
	if !p.finished {
		first, last, _ = strings.Cut(strings.TrimPrefix(digits, recentDir), "-")
	}
	var err, lastErr error
	p.first, err = strconv.ParseUint(first, 10, 64)
	if !p.finished {
		p.last, lastErr = strconv.ParseUint(last, 10, 64)
	}
	parsed := err == nil && lastErr == nil
	validRange := p.finished || p.first <= p.last
	return p, parsed && validRange && name == p.name()
}

// chain selects parts that cover the events after position, up to the first gap. parts must be sorted. They may
// overlap, because different nodes may have uploaded them.
// For example, after position 10, the parts 11-15, 11-20, 16-25 and 30-35 give 11-20 and 16-25.
func chain(parts []part, position uint64) []part {
	var found []part
	for i := 0; ; {
		best := part{last: position}
		for ; i < len(parts) && parts[i].first <= position+1; i++ {
			if parts[i].last > best.last {
				best = parts[i]
			}
		}
		if best.last == position {
			return found
		}
		found = append(found, best)
		position = best.last
	}
}

// listing describes the archived event files of one log.
type listing struct {
	files    map[string]File // by name relative to the log's directory
	finished []part          // sealed segments in order, up to the last one with an intact footer
	damaged  []part          // trailing sealed segments whose footers are corrupt
	recent   []part          // excerpts of the active segment, sorted
	sealed   uint64          // last position in the sealed segments
	last     uint64          // last position in the sealed segments or recent files

	sealedTime int64 // time of the event at position sealed
	rewritten  bool  // some segments are borrowed from an ancestor whose files are encoded differently
}

// inLog returns the name of a file without the directory of its log.
func inLog(f File) string {
	_, name, _ := strings.Cut(f.Name, "/")
	return name
}

// list lists the event files in a log's directory, ignoring unrecognized names. It uses borrowed files for segments
// that the directory lacks.
func list(ctx context.Context, store Store, log string, borrowed ...File) (listing, error) {
	listed := listing{files: map[string]File{}}
	for _, f := range borrowed {
		listed.files[inLog(f)] = f
	}
	for _, dir := range []string{finishedDir, recentDir} {
		files, err := store.List(ctx, log+"/"+dir)
		if err != nil {
			return listed, err
		}
		for _, f := range files {
			listed.files[strings.TrimPrefix(f.Name, log+"/")] = f
		}
	}

	for _, name := range slices.Sorted(maps.Keys(listed.files)) {
		p, ok := parseName(name)
		switch n := len(listed.finished); {
		case !ok:
		case !p.finished:
			listed.recent = append(listed.recent, p)
			listed.last = max(listed.last, p.last)
		default:
			if n > 0 {
				listed.finished[n-1].last = p.first - 1
			}
			p.last = math.MaxUint64 // placeholder until the next segment or the footer provides the end
			listed.finished = append(listed.finished, p)
		}
	}

	// Only its footer tells where the newest segment ends. If that is corrupt, try the segment before it.
	all := listed.finished
	for n := len(all) - 1; n >= 0; n-- {
		newest := &all[n]
		info, err := eventlog.SealedInfo(onlyFile(ctx, store, listed.files[newest.name()]))
		if err == nil {
			newest.last = info.Last
			listed.sealed = info.Last
			listed.sealedTime = info.LastTime
			listed.last = max(listed.last, listed.sealed)
			break
		}
		if _, ok := errors.AsType[*eventlog.CorruptError](err); !ok {
			return listed, err
		}
		listed.finished, listed.damaged = all[:n], all[n:]
	}
	return listed, nil
}

// NewStore returns the store at place, which is s3://BUCKET/PREFIX or a directory.
func NewStore(place string) (Store, error) {
	if IsBucket(place) {
		return NewBucket(place)
	}
	return NewFolder(nil, place), nil
}

const bucketScheme = "s3://"

// IsBucket reports whether place is an s3:// URL.
func IsBucket(place string) bool { return strings.HasPrefix(place, bucketScheme) }

// IsRemote reports whether place looks like a URL or HOST:/PATH, which the operating system would treat as a relative
// path. A single letter before the colon is a Windows drive.
func IsRemote(place string) bool {
	first, _, cut := strings.Cut(place, "/")
	return cut && len(first) > 2 && strings.HasSuffix(first, ":")
}
