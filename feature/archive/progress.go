package archive

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"time"

	"cairn/internal/watchdog"
)

// idleTime is how long a request may run without transferring data. Data in the kernel's send buffer counts as
// transferred, and a slow link needs most of this time to drain it.
const idleTime = time.Minute

// ErrIdle means that a request was abandoned because the store stopped responding.
var ErrIdle = fmt.Errorf("no data has moved for %s", idleTime)

// withIdleTimeout returns a context that is cancelled if moved is not called for idleTime. moved also reports progress to
// the observer of ctx.
func withIdleTimeout(ctx context.Context) (_ context.Context, moved onProgress, stop func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	timer := time.AfterFunc(idleTime, func() { cancel(ErrIdle) })
	moved = func() {
		timer.Reset(idleTime)
		watchdog.NoteProgress(ctx)
	}
	return ctx, moved, func() {
		timer.Stop()
		cancel(nil)
	}
}

// onProgress is called whenever data is transferred. It implements io.Writer so that it can observe a stream through a
// tee.
type onProgress func()

func (moved onProgress) Write(p []byte) (int, error) {
	moved()
	return len(p), nil
}

// watchedContents wraps Contents and calls moved on every read.
type watchedContents struct {
	Contents
	moved onProgress
}

func (m watchedContents) WriteTo(w io.Writer) (int64, error) {
	return m.Contents.WriteTo(io.MultiWriter(w, m.moved))
}

func (m watchedContents) ReadAt(p []byte, off int64) (int, error) {
	m.moved()
	return m.Contents.ReadAt(p, off)
}

type watched struct{ Store }

// Watch returns a store that reports progress to the observer of a call's context whenever it has sent part of a file or
// completed the call. The observer can thus tell a hang from slow work, because Upload may have to send the whole log.
func Watch(store Store) Store { return watched{store} }

// noted reports progress unless a call has failed, and returns err. A missing or an existing file is a result too.
func noted(ctx context.Context, err error) error {
	if err == nil || errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrExist) {
		watchdog.NoteProgress(ctx)
	}
	return err
}

func (w watched) Put(ctx context.Context, name string, data Contents, fresh bool) error {
	return noted(ctx, w.Store.Put(ctx, name, watchedContents{data, func() { watchdog.NoteProgress(ctx) }}, fresh))
}

func (w watched) Get(ctx context.Context, name string, offset, size int64) ([]byte, error) {
	b, err := w.Store.Get(ctx, name, offset, size)
	return b, noted(ctx, err)
}

func (w watched) GetSame(ctx context.Context, f File, offset, size int64) ([]byte, error) {
	b, err := w.Store.GetSame(ctx, f, offset, size)
	return b, noted(ctx, err)
}

func (w watched) List(ctx context.Context, dir string) ([]File, error) {
	files, err := w.Store.List(ctx, dir)
	return files, noted(ctx, err)
}

func (w watched) Delete(ctx context.Context, name string) error {
	return noted(ctx, w.Store.Delete(ctx, name))
}

func (w watched) Purge(ctx context.Context, dir string, wanted func(name string) bool) error {
	return noted(ctx, w.Store.Purge(ctx, dir, func(name string) bool {
		watchdog.NoteProgress(ctx) // the store has dealt with the previous version
		return wanted(name)
	}))
}
