package archive

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"cairn/internal/sleep"
)

// Object storage can execute an upload long after its sender has died, and thereby bring erased payloads back. The sender's
// disk may be lost with it, so the archive itself records who may have such uploads:
//
//   - Before a process first uploads events or rows, it stores LOG/uploaders/<server>.<run>.
//   - It deletes that file when it stops, unless an upload may still take effect.
//   - If the server leaves the cluster and its file remains, the other nodes wait for Late, repeat the erasures that it had
//     not completed, and delete the file. If the server restarts instead, its next run does the same.
//
// Each run has its own file, so that a late deletion cannot remove the record of the next run.
const uploadersDir = "uploaders/"

// Uploader describes a process whose uploads may still take effect.
type Uploader struct {
	Server string `json:"-"`
	Run    string `json:"-"`
	File   string `json:"-"` // full name of its record in the store
	// Swept is the position up to which it has completed all erasures. None of its uploads has their payloads.
	Swept uint64 `json:"swept"`
}

// registration is this process's own record.
type registration struct {
	mu     sleep.Mutex
	file   string // full name of the record; "" if this process has not tried to store one. Guarded by mu
	swept  uint64 // Uploader.Swept in that file; guarded by mu
	stored bool   // the last attempt to store the file succeeded; guarded by mu

	doubted atomic.Bool // the next upload must store the file again
}

// register makes sure that the store has an up-to-date record of this process. It does nothing if Run is empty.
func (a *Archiver) register(ctx context.Context) error {
	if a.Run == "" {
		return nil
	}
	r := &a.registration
	r.mu.Lock()
	defer r.mu.Unlock()
	own := Uploader{File: a.dir() + "/" + uploadersDir + a.Server + "." + a.Run, Swept: a.swept()}
	if r.doubted.Swap(false) {
		r.stored = false
	}
	if r.stored && r.file == own.File && r.swept == own.Swept {
		return nil
	}

	r.file = own.File
	r.stored = false
	b, _ := json.Marshal(own) // a number cannot fail to encode
	if err := a.Store.Put(ctx, own.File, bytes.NewReader(b), false); err != nil {
		return fmt.Errorf("store %s: %w", a.Store.String(own.File), err)
	}
	r.swept = own.Swept
	r.stored = true
	return nil
}

func (a *Archiver) swept() uint64 {
	if a.Swept == nil {
		return 0
	}
	return a.Swept()
}

// UpdateRegistration brings this process's record up to date, if it has one. Otherwise an erasure that the node has completed
// would have to be repeated after its removal.
func (a *Archiver) UpdateRegistration(ctx context.Context) error {
	r := &a.registration
	r.mu.Lock()
	isOutdated := r.stored && r.swept != a.swept()
	r.mu.Unlock()
	if !isOutdated {
		return nil
	}
	return a.register(ctx)
}

// Deregister deletes this process's record, unless an upload may still take effect. Call it only after the last upload.
func (a *Archiver) Deregister(ctx context.Context) error {
	r := &a.registration
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.file == "" || !a.LastCutOff().IsZero() {
		return nil
	}
	r.stored = false
	return a.Dismiss(ctx, r.file)
}

// Dismiss deletes the record of an Uploader. If the store forbids that, it empties the file.
func (a *Archiver) Dismiss(ctx context.Context, file string) error {
	err := a.Store.Delete(ctx, file)
	if errors.Is(err, ErrReadOnly) {
		return a.Store.Put(ctx, file, bytes.NewReader(nil), false)
	}
	return err
}

// Uploaders returns the processes that have a record in this log's directory.
func (a *Archiver) Uploaders(ctx context.Context) ([]Uploader, error) {
	return uploaders(ctx, a.Store, a.dir())
}

func uploaders(ctx context.Context, store Store, dir string) (found []Uploader, err error) {
	prefix := dir + "/" + uploadersDir
	files, err := store.List(ctx, prefix)
	if err != nil {
		return nil, err
	}
	for _, f := range files {
		name := strings.TrimPrefix(f.Name, prefix)
		dot := strings.LastIndex(name, ".")
		if f.Size == 0 || dot < 0 {
			continue
		}
		b, err := readOptional(ctx, store, f.Name)
		if err != nil {
			return nil, err
		}
		var u Uploader
		if json.Unmarshal(b, &u) != nil { // assume that the process has completed no erasure
			u.Swept = 0
		}
		u.Server = name[:dot]
		u.Run = name[dot+1:]
		u.File = f.Name
		found = append(found, u)
	}
	return found, nil
}

// LastArrival returns until when the uploads of a process that ended at the given time can take effect.
func (a *Archiver) LastArrival(ended time.Time) time.Time { return ended.Add(cmp.Or(a.Late, late)) }

// LateError means that an erasure must check the archive again, once no upload can bring its payloads back.
type LateError struct {
	Upload string // describes the upload
	Until  time.Time
}

func (e *LateError) Error() string {
	return fmt.Sprintf("%s may still arrive within %s; the erasure then continues by itself", e.Upload, max(0, time.Until(e.Until)).Round(time.Second))
}
