package admin

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"golang.org/x/time/rate"

	"cairn/client/api"
	"cairn/event"
	"cairn/fsm"
	"cairn/httpapi/request"
	eventlog "cairn/log"
)

// SnapshotInfo describes a snapshot on this node.
type SnapshotInfo struct {
	ID       string `json:"id"`
	Index    uint64 `json:"index"`    // Raft index of the last command in the snapshot
	Position uint64 `json:"position"` // log position of the last event in the snapshot
	Bytes    int64  `json:"bytes"`    // upper bound on the bytes that another node must download to install the snapshot
}

// logFiles handles GET /v1/segments.
func (s *Service) logFiles(x *request.Exchange) error {
	p := x.Params()
	q := p.ReadOptions()
	after := p.Position("after", 0)
	limit := p.ListLimit()
	if _, err := x.AwaitOptions(p, q); err != nil {
		return err
	}
	onDisk, err := s.options.Segments.LogFiles()
	if err != nil {
		return err
	}
	files := segmentsOf(&onDisk)
	savedBytes, _ := s.options.Segments.Packed()
	for _, f := range files.Segments {
		files.Stored += f.Size
	}
	files.Stored -= savedBytes
	x.SetPosition(files.Position)
	segments := slices.DeleteFunc(files.Segments, func(f api.SegmentFile) bool { return f.Base <= after.N })
	files.Segments = nil
	return x.AnswerList(&files, limit, func(add request.AddItem) error {
		for i := range segments {
			cursor := fmt.Sprint(segments[i].Base, "@", files.Log)
			if err := add(&segments[i], cursor); err != nil {
				return err
			}
		}
		return nil
	})
}

func segmentsOf(have *fsm.LogFiles) api.LogFiles {
	list := api.LogFiles{Log: have.LogID, Position: have.Position, Segments: []api.SegmentFile{}}
	for _, f := range have.Sealed {
		list.Segments = append(list.Segments, api.SegmentFile{Name: f.Name, Base: f.Base, Last: f.Last, Size: f.Size, Hash: f.Hash})
	}
	if have.Active != "" {
		list.Segments = append(list.Segments, api.SegmentFile{
			Name: have.Active,
			Base: have.ActiveBase,
			Last: have.Position,
			Size: have.ActiveSize,
		})
		list.EndHash = have.ActiveHash
	}
	return list
}

// readSegment handles GET /v1/segments/{name}.
func (s *Service) readSegment(x *request.Exchange) error {
	return s.sendFile(x, s.options.Segments.OpenSegment)
}

// readState handles GET /v1/snapshots/{id}/state/{name}.
func (s *Service) readState(x *request.Exchange) error {
	id, err := x.PathText("id")
	if err != nil {
		return err
	}
	x.LogAct("copy the state of a snapshot", "snapshot", request.Clip(id))
	return s.sendFile(x, func(name string) (vfs.File, int64, error) {
		f, size, err := s.options.Snapshots.OpenState(id, name)
		if errors.Is(err, os.ErrNotExist) {
			err = errors.Join(eventlog.ErrNotFound, err)
		}
		return f, size, err
	})
}

// takeSnapshot handles POST /v1/snapshots. Like every write it needs a Content-Type.
func (s *Service) takeSnapshot(x *request.Exchange) error {
	if _, err := x.Body.MediaType(request.MediaJSON[0]); err != nil {
		return err
	}
	ctx := x.Within(request.ClusterTimeout)
	x.LogAct("take a snapshot")
	info, err := s.snapshot(ctx)
	if err != nil {
		return err
	}
	x.SetPosition(info.Position)
	return x.AnswerJSON(http.StatusCreated, &info)
}

// snapshot takes a snapshot of everything that was applied when it was called. It takes none if
// another call took one while this one was waiting, or if nothing was applied since the newest one.
func (s *Service) snapshot(ctx context.Context) (SnapshotInfo, error) {
	wanted, _ := s.Reads.Applied()
	if err := s.snapshots.Acquire(ctx, 1); err != nil {
		return SnapshotInfo{}, err
	}
	defer s.snapshots.Release(1)
	meta, manifest, err := s.options.Snapshots.Newest()
	if err != nil {
		return SnapshotInfo{}, err
	}
	if meta == nil || manifest.Index < wanted {
		if err := s.Cluster.Snapshot(ctx); err != nil {
			return SnapshotInfo{}, err
		}
		meta, manifest, err = s.options.Snapshots.Newest()
		if err != nil {
			return SnapshotInfo{}, err
		}
	}
	if meta == nil {
		return SnapshotInfo{}, errors.New("there is nothing to take a snapshot of")
	}
	return SnapshotInfo{ID: meta.ID, Index: manifest.Index, Position: manifest.Position, Bytes: meta.Size}, nil
}

// backedUp handles POST /v1/backups. Backup tools call it after a completed backup so that the status and metrics show
// the age of the latest one. Like every write, it requires a Content-Type.
func (s *Service) backedUp(x *request.Exchange) error {
	if _, err := x.Body.MediaType(request.MediaJSON[0]); err != nil {
		return err
	}
	x.LogAct("note a backup")
	s.NoteBackup(s.ClusterTime())
	if s.Reads.ClusterVersion() < event.ClusterVersionBackupMade {
		return x.AnswerNothing()
	}
	ctx := x.Within(request.AppendTimeout)
	if _, err := s.Change(ctx, event.StreamLog, event.TypeBackupMade, event.BackupMade{}); err != nil {
		// The backup itself succeeded, so the request does not fail. The other nodes just do not learn of this backup.
		s.Logger.Warn("a backup could not be noted in the log", "error", err)
	}
	return x.AnswerNothing()
}

// lastBackup returns the completion time of the latest backup recorded in the log, or the zero time if there is none.
func (s *Service) lastBackup(ctx context.Context) (at time.Time, err error) {
	v := s.Reads.View(0)
	defer v.Close()
	newestFirst := fsm.Selection{Filter: event.Filter{Stream: event.StreamLog}, Backward: true}
	err = v.Each(ctx, newestFirst, func(e *event.Event) (more bool, err error) {
		if e.Type == event.TypeBackupMade {
			at = time.Unix(0, e.Time).UTC()
		}
		return at.IsZero(), nil
	})
	return at, err
}

// NoteBackup records in the metrics that every event acknowledged before at is backed up.
func (s *Service) NoteBackup(at time.Time) {
	s.Metrics.Backup.Set(float64(at.UnixMilli()) / 1000)
}

// sendFile responds with a file or the requested range of it. It is throttled to Options.FileRate to leave disk and
// network capacity for appends.
func (s *Service) sendFile(x *request.Exchange, open func(name string) (vfs.File, int64, error)) error {
	name, err := x.PathText("name")
	if err != nil {
		return err
	}
	f, size, err := open(name)
	if err != nil {
		return s.NotFound(err, fmt.Sprintf("there is no file %q", request.Clip(name)))
	}
	defer f.Close()
	if err := x.BecomeStream(); err != nil {
		return err
	}
	x.Header().Set("Content-Type", "application/octet-stream")
	if h := x.Request.Header; h.Get("Accept-Encoding") == eventlog.EncodingPacked && eventlog.Readable(f, h.Get(eventlog.HeaderCodec)) {
		x.Header().Set("Content-Encoding", eventlog.EncodingPacked)
		f, size, _ = eventlog.Stored(f)
	}
	w := &ratedWriter{Exchange: x, ctx: x.Request.Context(), limit: s.fileRate, patience: s.options.Patience}
	http.ServeContent(w, x.Request, "", time.Time{}, io.NewSectionReader(f, 0, size))
	if w.badRange { // Write discarded net/http's error text; send a problem document instead
		p := request.Problemf(api.CodeInvalidRequest, "Range: %q is not in the file, which has %d bytes", request.Clip(x.Request.Header.Get("Range")), size)
		p.Status = http.StatusRequestedRangeNotSatisfiable
		return p
	}
	return nil
}

// ratePiece is the chunk size of throttled file downloads, in bytes.
const ratePiece = 256 << 10

// newRate returns the rate limiter shared by all file downloads.
func newRate(bytesPerSecond int64) *rate.Limiter {
	return rate.NewLimiter(rate.Limit(bytesPerSecond), int(max(bytesPerSecond/20, ratePiece)))
}

// ratedWriter writes a response in rate-limited chunks, each with its own write deadline.
type ratedWriter struct {
	*request.Exchange
	ctx      context.Context
	limit    *rate.Limiter
	patience func() int // returns the current slowdown factor; see Options.Patience
	badRange bool       // the requested range is not satisfiable; sendFile sends the error
}

// WriteHeader flushes the header immediately, so that the rate limiter does not delay it. It sends nothing if the
// requested range is not satisfiable.
func (w *ratedWriter) WriteHeader(status int) {
	w.badRange = status == http.StatusRequestedRangeNotSatisfiable
	if !w.badRange {
		w.Exchange.WriteHeader(status)
		_ = w.Controller.Flush() // the next write reports any error
	}
}

// await waits until this many bytes may be sent.
func (w *ratedWriter) await(bytes int) error {
	times := 1
	if patience := w.patience; patience != nil {
		times = patience()
	}
	for range times {
		if err := w.limit.WaitN(w.ctx, bytes); err != nil {
			return err
		}
	}
	return nil
}

// Write sends b at the limited rate. It returns an error if the client has disconnected.
func (w *ratedWriter) Write(b []byte) (int, error) {
	if w.badRange { // b is the error text of net/http
		return len(b), nil
	}
	sent := 0
	for len(b) > 0 {
		piece := b[:min(len(b), ratePiece)]
		if err := w.await(len(piece)); err != nil {
			return sent, err
		}
		_ = w.Controller.SetWriteDeadline(time.Now().Add(w.Node.StallTimeout)) // unsupported only by test response writers
		n, err := w.Exchange.Write(piece)
		sent += n
		if err != nil {
			return sent, err
		}
		b = b[n:]
	}
	return sent, nil
}

func mayBackUp(x *request.Exchange) error {
	return x.Access.Needs("backup", x.Caller.Rights.Admin || x.Caller.Rights.Backup)
}
