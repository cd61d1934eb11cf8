package archive

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"math"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/google/uuid"

	"cairn/event"
	eventlog "cairn/log"
)

const (
	maxMarker = 64 << 10
	maxFile   = 4 << 30 // read limit that exceeds the size of any archived file
	// readTries is the maximum number of attempts to read an archive whose files disappear or change, which happens
	// because the cluster keeps uploading.
	readTries = 10
)

// mark is the contents of the BACKUP file, which identifies the log in a directory.
type mark struct {
	Format int    `json:"format"`
	Log    string `json:"log"`
	// Ancestors are the logs from which this one was restored or recovered. Older releases omit the field.
	Ancestors []event.Ancestor `json:"ancestors"`
	// Erased maps the ID of each descendant log to the position of the newest erasure that it has applied to this
	// archive.
	Erased map[string]uint64 `json:"erased,omitempty"`
	// Writer is a random ID that changes whenever another process starts uploading to this directory.
	Writer string `json:"writer,omitempty"`
	// Position is the position of the last event. Only manual backups set it.
	Position uint64 `json:"position,omitempty"`
}

// ErrNone means that there is no archive.
var ErrNone = errors.New("there is no archive")

// cutLast splits a location into its parent and last element. ok is false if there is no parent, as for the root of a
// bucket.
func cutLast(place string) (above, last string, ok bool) {
	cut := strings.LastIndexAny(place, "/"+string(os.PathSeparator))
	if cut <= 0 || strings.HasSuffix(place[:cut], "s3:/") {
		return "", "", false
	}
	return place[:cut], place[cut+1:], true
}

// findMark is like readMark, but tolerates a missing or corrupt BACKUP file. A directory that is named like a log ID
// and has a heartbeat or recent files must be an archive, because manual backups have neither.
func findMark(ctx context.Context, store Store, dir string) (mark, error) {
	m, lost := readMark(ctx, store, dir)
	if !errors.Is(lost, fs.ErrNotExist) || uuid.Validate(dir) != nil {
		return m, lost
	}
	if beat, err := readHeartbeat(ctx, store, dir); err != nil || beat.Log != "" {
		return mark{Format: Format, Log: beat.Log, Ancestors: append([]event.Ancestor{}, beat.Ancestors...)}, err
	}
	if files, err := store.List(ctx, dir+"/"+recentDir); err != nil || len(files) > 0 {
		return mark{Format: Format, Log: dir}, err
	}
	return m, lost
}

func readMark(ctx context.Context, store Store, dir string) (m mark, err error) {
	b, err := store.Get(ctx, dir+"/"+marker, 0, maxMarker)
	if err == nil && len(b) < maxMarker && json.Unmarshal(b, &m) != nil { // only a manual backup's manifest can reach maxMarker
		err = fmt.Errorf("%s is damaged: %w", store.String(dir+"/"+marker), fs.ErrNotExist)
	}
	return m, err
}

// Dir presents a log's archive as a read-only file system. It has the layout of a manual backup without the manifest:
// the sealed segments, and a final segment assembled from the recent files.
type Dir struct {
	vfs.FS // an empty file system that supplies the unused methods
	ctx    context.Context
	store  Store
	dir    string // the log's directory in the store
	path   string
	files  map[string]dirFile // by path
	loose  []part             // recent files after a gap or corruption; they cannot be restored, but may record erasures

	Log      string   // id of the log
	Finished []uint64 // first position of each sealed segment
	Sealed   uint64   // last position in the sealed segments
	Last     uint64   // highest position according to the file names, the tree head and the heartbeat
	// Mixed indicates that some segments are borrowed from an ancestor whose files are encoded differently. The events
	// form one log, but the files cannot be combined as they are.
	Mixed bool

	Ancestors []event.Ancestor // the logs from which this one was restored or recovered, if recorded

	Joined string                 // path of the segment assembled from recent files, or ""
	Damage *eventlog.CorruptError // the first corrupt or missing file after the sealed segments, or nil
	// Stray lists files that are named like a segment but start inside another segment. It is set by the caller that
	// reads the segment footers.
	Stray []string
}

func newDir(ctx context.Context, store Store, dir string) *Dir {
	return &Dir{FS: vfs.NewMem(), ctx: ctx, store: store, dir: dir, path: store.String(dir), files: map[string]dirFile{}}
}

// onlyFile returns a file system with a single file of the store, and its path there.
func onlyFile(ctx context.Context, store Store, f File) (*Dir, string) {
	d := newDir(ctx, store, "")
	path := store.String(f.Name)
	d.files[path] = dirFile{File: f, finished: true}
	return d, path
}

type dirFile struct {
	File            // the file in the store; Name is empty for an in-memory file
	finished bool   // the file is a sealed segment
	data     []byte // contents of an in-memory file; nil if the file is in the store
}

// Open lists the archive in dir and downloads its recent files. ctx must remain valid while the Dir is in use.
func Open(ctx context.Context, store Store, dir string) (*Dir, error) {
	for try := 1; ; try++ {
		d, err := open(ctx, store, dir)
		if err == nil || !errors.Is(err, fs.ErrNotExist) || try == readTries {
			return d, err
		}
	}
}

func open(ctx context.Context, store Store, dir string) (*Dir, error) {
	mark, err := findMark(ctx, store, dir)
	if err != nil {
		return nil, err
	}
	has, claims, err := listClaimed(ctx, store, dir, mark)
	if err != nil {
		return nil, err
	}
	d := newDir(ctx, store, dir)
	if len(claims.head) > 0 {
		d.Add(HeadFile, claims.head)
	}
	d.Log = mark.Log
	d.Sealed = has.sealed
	d.Last = max(has.last, claims.position(mark.Log))
	d.Mixed = has.rewritten
	d.Ancestors = mark.Ancestors
	for _, p := range has.finished {
		d.addFinished(p, has.files[p.name()])
	}
	return d, d.addNewest(has)
}

// listClaimed lists a log's directory and reads its heartbeat and tree head. It retries if events appear to be missing,
// because a node may have sealed a segment between the listings of log/ and recent/.
func listClaimed(ctx context.Context, store Store, dir string, m mark) (has listing, c claims, err error) {
	for try := 1; ; try++ {
		before := has.files
		if c, err = readClaims(ctx, store, dir); err == nil {
			has, err = listBorrowed(ctx, store, dir, m)
		}
		reach := has.sealed
		if parts := chain(has.recent, has.sealed); len(parts) > 0 {
			reach = parts[len(parts)-1].last
		}
		if err != nil || try == readTries {
			return has, c, err
		}
		if isWhole := reach >= max(has.last, c.position(m.Log)); isWhole || maps.Equal(before, has.files) {
			return has, c, nil
		}
	}
}

func (d *Dir) addFinished(p part, f File) {
	d.Finished = append(d.Finished, p.first)
	d.addSegment(p, f)
}

// addSegment adds a sealed segment. A borrowed segment is also added under its real path in the ancestor's directory.
func (d *Dir) addSegment(p part, f File) {
	d.files[d.PathJoin(d.path, p.name())] = dirFile{File: f, finished: true}
	d.files[d.SegmentPath(p.first)] = dirFile{File: f, finished: true}
}

// SegmentPath returns the path of the segment that starts at first. For a borrowed segment, the path is in the
// ancestor's directory, so that errors refer to a file that exists.
func (d *Dir) SegmentPath(first uint64) string {
	name := part{first: first, finished: true}.name()
	own := d.PathJoin(d.path, name)
	if dir, inLog := strings.CutSuffix(d.files[own].Name, "/"+name); inLog && dir != d.dir {
		return d.PathJoin(d.store.String(dir), name)
	}
	return own
}

// addNewest assembles the final segment from the recent files, and records any corruption or gap in d.Damage.
func (d *Dir) addNewest(has listing) error {
	path, reach := d.PathJoin(d.path, part{first: has.sealed + 1, finished: true}.name()), has.sealed
	var parts [][]byte
	for _, p := range chain(has.recent, has.sealed) {
		b, err := d.store.Get(d.ctx, d.dir+"/"+p.name(), 0, maxFile)
		if err != nil {
			return err
		}
		parts = append(parts, b)
		place := d.store.String(d.dir + "/" + p.name())
		end, err := eventlog.CheckExcerpt(place, bytes.NewReader(b), int64(len(b)), false)
		if err == nil && end.Last != p.last {
			err = &eventlog.CorruptError{File: place, Offset: end.Size, Reason: fmt.Sprintf("it ends before position %d", p.last)}
		}
		if errors.As(err, &d.Damage) {
			break
		} else if err != nil {
			return err
		}
		reach = p.last
	}
	if len(parts) > 0 {
		d.Joined, d.files[path] = path, newDirFile(eventlog.JoinExcerpts(parts))
	}
	d.loose = slices.DeleteFunc(slices.Clone(has.recent), func(p part) bool { return p.last <= reach })
	for _, p := range has.damaged { // the footer is unreadable, but at least one event must follow the intact prefix
		f := has.files[p.name()]
		files, place := onlyFile(d.ctx, d.store, f)
		intact, err := eventlog.PrefixTo(files, place, math.MaxUint64)
		if !IsDamage(err) && err != nil {
			return err
		}
		d.Last = max(d.Last, p.first, intact.Last+1)
		if d.PathJoin(d.path, p.name()) != d.Joined {
			d.addSegment(p, f)
		}
		d.Damage = cmp.Or(d.Damage, &eventlog.CorruptError{File: place, Offset: intact.Size, Reason: "its end is damaged or cut off"})
	}
	if d.Damage == nil && reach < d.Last {
		d.Damage = &eventlog.CorruptError{
			File:   d.store.String(d.dir + "/" + strings.TrimSuffix(recentDir, "/")),
			Reason: fmt.Sprintf("the file with position %d is missing, and the archive went up to position %d", reach+1, d.Last),
		}
	}
	return nil
}

// Each calls visit for each event starting at position from, in order, skipping corrupt and missing events. visit must
// not retain the event.
func (d *Dir) Each(from uint64, visit func(*event.Event) error) error {
	read := func(files vfs.FS, path string) error {
		err := eventlog.Dump(files, path, func(p eventlog.Piece) error {
			if p.Record == nil || p.Record.Payload != nil || p.Record.Event.Position < from {
				return d.ctx.Err()
			}
			from = p.Record.Event.Position + 1
			return visit(&p.Record.Event)
		})
		if IsDamage(err) {
			return nil
		}
		return err
	}
	dir := d.PathJoin(d.path, strings.TrimSuffix(finishedDir, "/"))
	names, err := d.List(dir)
	for i, name := range names {
		if before := i+1 < len(names) && names[i+1] <= eventlog.SegmentName(from); !before && err == nil {
			err = read(d, d.PathJoin(dir, name))
		}
	}
	for _, p := range d.loose {
		if err != nil || p.last < from {
			continue
		}
		var b []byte
		if b, err = d.store.Get(d.ctx, d.dir+"/"+p.name(), 0, maxFile); err == nil {
			one := newDir(d.ctx, d.store, d.dir)
			one.Add(p.name(), b)
			err = read(one, one.PathJoin(one.path, p.name()))
		}
	}
	return err
}

// Path returns the path of the log's directory.
func (d *Dir) Path() string { return d.path }

// Add adds an in-memory file to d without writing to the store.
func (d *Dir) Add(name string, data []byte) { d.files[d.PathJoin(d.path, name)] = newDirFile(data) }

func newDirFile(data []byte) dirFile { return dirFile{File: File{Size: int64(len(data))}, data: data} }

// PathJoin implements vfs.FS.
func (d *Dir) PathJoin(elem ...string) string { return strings.Join(elem, "/") }

// PathBase implements vfs.FS.
func (d *Dir) PathBase(path string) string { return path[strings.LastIndex(path, "/")+1:] }

// PathDir implements vfs.FS.
func (d *Dir) PathDir(path string) string { return path[:max(0, strings.LastIndex(path, "/"))] }

// List implements vfs.FS.
func (d *Dir) List(dir string) ([]string, error) {
	var names []string
	for path := range d.files {
		if name, below := strings.CutPrefix(path, dir+"/"); below && !strings.Contains(name, "/") {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names, nil
}

// Stat implements vfs.FS.
func (d *Dir) Stat(path string) (vfs.FileInfo, error) {
	if f, ok := d.files[path]; ok {
		return info{name: d.PathBase(path), size: f.Size}, nil
	}
	for file := range d.files {
		if strings.HasPrefix(file, path+"/") {
			return info{name: d.PathBase(path), dir: true}, nil
		}
	}
	return nil, &os.PathError{Op: "stat", Path: path, Err: fs.ErrNotExist}
}

// Open implements vfs.FS.
func (d *Dir) Open(path string, _ ...vfs.OpenOption) (vfs.File, error) {
	f, ok := d.files[path]
	if !ok {
		return nil, &os.PathError{Op: "open", Path: path, Err: fs.ErrNotExist}
	}
	if f.finished {
		return openSegment(d, path, f.File)
	}
	r := newReader(d.ctx, d.store, f.File)
	r.info = info{name: d.PathBase(path), size: f.Size}
	if f.data != nil {
		r.chunks = []chunk{{data: f.data}}
	}
	return r, nil
}

// info implements vfs.FileInfo.
type info struct {
	name string
	size int64
	dir  bool
}

func (i info) Name() string           { return i.name }
func (i info) Size() int64            { return i.size }
func (i info) Mode() fs.FileMode      { return 0o400 }
func (i info) ModTime() time.Time     { return time.Time{} }
func (i info) IsDir() bool            { return i.dir }
func (i info) Sys() any               { return nil }
func (i info) DeviceID() vfs.DeviceID { return vfs.DeviceID{} }

// Read-ahead limits. The request size doubles while a file is read sequentially. Nearly sequential reads count too,
// because the blocks of a compressed segment are read concurrently.
const (
	firstRead = 64 << 10
	maxRead   = 8 << 20
	maxChunks = 3 // chunks cached per reader: the last two, and the block table of a compressed segment
)

// chunk is a cached byte range of a file.
type chunk struct {
	at   int64
	data []byte
	step int64 // read-ahead size with which the chunk was fetched
}

func (c *chunk) end() int64 { return c.at + int64(len(c.data)) }

// reader reads a file from the store with read-ahead.
type reader struct {
	vfs.File // nil, because the write methods are never called
	ctx      context.Context
	store    Store
	file     File
	same     bool // fail with ErrReplaced if the file has changed since it was listed
	info     info
	next     int64 // offset of the next Read, which one goroutine at a time may call

	mu     sync.Mutex
	chunks []chunk // LRU cache, most recently used last
}

func newReader(ctx context.Context, store Store, f File) *reader {
	return &reader{ctx: ctx, store: store, file: f}
}

func (r *reader) Stat() (vfs.FileInfo, error) { return r.info, nil }

func (r *reader) Close() error { return nil }

func (r *reader) Prefetch(int64, int64) error { return nil }

func (r *reader) Fd() uintptr { return vfs.InvalidFd }

func (r *reader) Read(p []byte) (int, error) {
	n, err := r.ReadAt(p, r.next)
	r.next += int64(n)
	if n > 0 {
		err = nil
	}
	return n, err
}

func (r *reader) ReadAt(p []byte, off int64) (n int, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for n < len(p) {
		at := off + int64(n)
		if at >= r.file.Size {
			return n, io.EOF
		}
		i := slices.IndexFunc(r.chunks, func(c chunk) bool { return c.at <= at && at < c.end() })
		if i < 0 {
			if err := r.fetch(at, int64(len(p)-n)); err != nil {
				return n, err
			}
			continue
		}
		c := r.chunks[i]
		r.chunks = append(slices.Delete(r.chunks, i, i+1), c)
		n += copy(p[n:], c.data[at-c.at:])
	}
	return n, nil
}

// fetch downloads and caches a byte range. If the range starts shortly after a cached chunk, fetch continues from that
// chunk's end and doubles the read-ahead.
func (r *reader) fetch(at, size int64) error {
	next := chunk{at: at, step: firstRead}
	for _, c := range r.chunks {
		if behind := at - c.end(); behind >= 0 && behind <= c.step {
			next = chunk{at: c.end(), step: min(2*c.step, maxRead)}
		}
	}
	length := max(at+size-next.at, next.step)
	var b []byte
	var err error
	if r.same {
		b, err = r.store.GetSame(r.ctx, r.file, next.at, length)
	} else {
		b, err = r.store.Get(r.ctx, r.file.Name, next.at, length)
	}
	if err == nil && next.at+int64(len(b)) <= at {
		err = io.ErrUnexpectedEOF
	}
	if err != nil {
		return &os.PathError{Op: "read", Path: r.store.String(r.file.Name), Err: err}
	}
	next.data = b
	if r.chunks = append(r.chunks, next); len(r.chunks) > maxChunks {
		r.chunks = slices.Delete(r.chunks, 0, 1)
	}
	return nil
}
