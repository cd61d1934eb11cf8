package archive

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math"
	"os"
	"slices"
	"strings"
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
	m, markErr := readMark(ctx, store, dir)
	if !errors.Is(markErr, fs.ErrNotExist) || uuid.Validate(dir) != nil {
		return m, markErr
	}
	if beat, err := readHeartbeat(ctx, store, dir); err != nil || beat.Log != "" {
		return mark{Format: Format, Log: beat.Log, Ancestors: append([]event.Ancestor{}, beat.Ancestors...)}, err
	}
	if files, err := store.List(ctx, dir+"/"+recentDir); err != nil || len(files) > 0 {
		return mark{Format: Format, Log: dir}, err
	}
	return m, markErr
}

func readMark(ctx context.Context, store Store, dir string) (m mark, err error) {
	b, err := store.Get(ctx, dir+"/"+marker, 0, maxMarker)
	if err != nil {
		return m, err
	}
	if len(b) < maxMarker && json.Unmarshal(b, &m) != nil { // only a manual backup's manifest can reach maxMarker
		return m, fmt.Errorf("%s is damaged: %w", store.String(dir+"/"+marker), fs.ErrNotExist)
	}
	return m, nil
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
	Swept    uint64   // the erasures up to this position were complete at the last heartbeat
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
	listed, claims, err := listClaimed(ctx, store, dir, mark)
	if err != nil {
		return nil, err
	}

	d := newDir(ctx, store, dir)
	if len(claims.head) > 0 {
		d.Add(HeadFile, claims.head)
	}
	d.Log = mark.Log
	d.Sealed = listed.sealed
	d.Last = max(listed.last, claims.position(mark.Log))
	if claims.beat.Log == mark.Log {
		d.Swept = claims.beat.Swept
	}
	d.Mixed = listed.rewritten
	d.Ancestors = mark.Ancestors
	for _, p := range listed.finished {
		d.addFinished(p, listed.files[p.name()])
	}
	return d, d.addNewest(listed)
}

// listClaimed lists a log's directory and reads its heartbeat and tree head. It retries if events appear to be missing,
// because a node may have sealed a segment between the listings of log/ and recent/.
func listClaimed(ctx context.Context, store Store, dir string, m mark) (listed listing, c claims, err error) {
	for try := 1; ; try++ {
		previousFiles := listed.files
		c, err = readClaims(ctx, store, dir)
		if err != nil {
			return listed, c, err
		}
		listed, err = listBorrowed(ctx, store, dir, m)
		if err != nil || try == readTries {
			return listed, c, err
		}

		reach := listed.sealed // the last position before a gap
		parts := chain(listed.recent, listed.sealed)
		if len(parts) > 0 {
			reach = parts[len(parts)-1].last
		}
		isWhole := reach >= max(listed.last, c.position(m.Log))
		if isWhole || maps.Equal(previousFiles, listed.files) {
			return listed, c, nil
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
func (d *Dir) addNewest(listed listing) error {
	path := d.PathJoin(d.path, part{first: listed.sealed + 1, finished: true}.name())
	reach := listed.sealed // the last position before a gap or a damaged file
	var parts [][]byte
	for _, p := range chain(listed.recent, listed.sealed) {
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
		}
		if err != nil {
			return err
		}
		reach = p.last
	}
	if len(parts) > 0 {
		d.Joined = path
		d.files[path] = newDirFile(eventlog.JoinExcerpts(parts))
	}
	d.loose = slices.DeleteFunc(slices.Clone(listed.recent), func(p part) bool { return p.last <= reach })

	for _, p := range listed.damaged { // the footer is unreadable, but at least one event must follow the intact prefix
		f := listed.files[p.name()]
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
	if err != nil {
		return err
	}
	for i, name := range names {
		endsBeforeFrom := i+1 < len(names) && names[i+1] <= eventlog.SegmentName(from)
		if endsBeforeFrom {
			continue
		}
		if err := read(d, d.PathJoin(dir, name)); err != nil {
			return err
		}
	}

	for _, p := range d.loose {
		if p.last < from {
			continue
		}
		data, err := d.store.Get(d.ctx, d.dir+"/"+p.name(), 0, maxFile)
		if err != nil {
			return err
		}
		inMemory := newDir(d.ctx, d.store, d.dir)
		inMemory.Add(p.name(), data)
		if err := read(inMemory, inMemory.PathJoin(inMemory.path, p.name())); err != nil {
			return err
		}
	}
	return nil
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
