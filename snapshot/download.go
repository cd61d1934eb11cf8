package snapshot

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// downloadAttempts limits both the consecutive attempts without progress and the failed verifications of one download.
// downloadPause is the delay between attempts when Download.Patience is set.
const (
	downloadAttempts = 5
	downloadPause    = 250 * time.Millisecond
)

// Progress counts downloaded bytes. It is safe for concurrent use.
type Progress struct {
	Total   atomic.Int64 // total size of the files to download
	Fetched atomic.Int64 // bytes received so far
}

// Download fetches one file, and resumes after sender failures and local restarts.
//
// When a follower is far behind, the leader offers it the newest snapshot (cluster/snapshotoffer.go). Prepare then runs
// a Download for each missing file, fetching the state from the leader and segments from any node
// (server/node/catchup.go).
type Download struct {
	FS   vfs.FS
	Path string // destination of the complete file
	Part string // path of the partial download; must be on the same file system as Path
	Size int64  // uncompressed file size in bytes
	// Open returns the file's contents starting at offset. attempt counts from 0 and lets Open rotate through several
	// senders. At offset 0 it may return a compressed file, wrapped in Packed.
	Open func(ctx context.Context, offset int64, attempt int) (io.ReadCloser, error)
	// Patience is how long to keep retrying without progress. If it is zero, Run makes a few attempts without delays.
	Patience time.Duration
	// Verify checks the complete file at Path. If it fails, the whole file is fetched again.
	Verify func() error
}

// Packed marks a response body as an entire compressed segment file, which is shorter than Download.Size.
type Packed struct{ io.ReadCloser }

// Run downloads the file and returns nil once it is complete, verified and synced. The caller must sync the directory.
func (d *Download) Run(ctx context.Context, p *Progress) error {
	var errs error
	last := time.Now() // when the last bytes arrived
	idle, damaged := 0, 0
	for attempt := 0; damaged < downloadAttempts && (idle < downloadAttempts || time.Since(last) < d.Patience); attempt++ {
		if err := d.pause(ctx, attempt); err != nil {
			errs = errors.Join(errs, err)
			break
		}
		came, err := d.once(ctx, p, attempt)
		if err == nil {
			if err = d.Verify(); err == nil {
				return nil
			}
			// Either the sender's copy or a partial file left by a crash is corrupt, so start over.
			p.Fetched.Add(-d.Size)
			err, came = errors.Join(err, d.FS.RemoveAll(d.Path)), false
			damaged++
		}
		idle++
		if came {
			idle = 0
			last = time.Now()
			errs = nil
		}
		if errs == nil || !strings.Contains(errs.Error(), err.Error()) { // omit repeated error messages
			errs = errors.Join(errs, err)
		}
		if ctx.Err() != nil || isSyncError(err) {
			break
		}
	}
	return fmt.Errorf("fetch %s: %w", d.FS.PathBase(d.Path), errs)
}

// pause waits before each attempt except the first.
func (d *Download) pause(ctx context.Context, attempt int) error {
	if attempt == 0 || d.Patience == 0 {
		return ctx.Err()
	}
	select {
	case <-time.After(downloadPause):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// once makes one attempt to finish the download, and reports whether any bytes were written.
func (d *Download) once(ctx context.Context, p *Progress, attempt int) (came bool, err error) {
	w, err := openPart(d.FS, d.Part, d.Size)
	if err != nil {
		return false, err
	}
	begun := w.offset
	have := begun
	p.Fetched.Add(have)
	err = d.receive(ctx, w, have, attempt, func(n int64) {
		have += n
		p.Fetched.Add(n)
	})
	if errors.Is(err, errPacked) { // a compressed file is complete although it is shorter than d.Size
		p.Fetched.Add(d.Size - have)
		have, err = d.Size, nil
	}
	if err == nil && have < d.Size {
		err = fmt.Errorf("the transfer ended after %d of %d bytes: %w", have, d.Size, io.ErrUnexpectedEOF)
	}
	err = errors.Join(err, w.close())
	if err == nil {
		if err = d.FS.Rename(d.Part, d.Path); err != nil {
			err = fmt.Errorf("rename %s: %w", d.Part, err)
		}
	}
	if err != nil {
		p.Fetched.Add(-have)
	}
	return w.offset > begun, err // only written bytes count as progress, so that a failing disk ends the retries
}

// receive copies the file from the sender to w, starting at offset.
func (d *Download) receive(ctx context.Context, w *fileWriter, offset int64, attempt int, tell func(n int64)) error {
	if offset == d.Size {
		return nil
	}
	body, err := d.Open(ctx, offset, attempt)
	if err != nil {
		return err
	}
	packed, ok := body.(Packed)
	if !ok {
		return errors.Join(w.copy(io.LimitReader(body, d.Size-offset), tell), body.Close())
	}
	if err := errors.Join(w.copy(io.LimitReader(packed, d.Size), tell), body.Close()); err != nil {
		// A partial compressed file cannot be resumed, because the next sender may have compressed the segment
		// differently.
		return errors.Join(err, d.FS.Remove(d.Part))
	}
	return errPacked
}

// errPacked signals that a complete compressed file was received. It is not a failure.
var errPacked = errors.New("the file is packed")
