package archive

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"strconv"
	"strings"
	"time"

	"cairn/event"
)

// heartbeatFile is rewritten periodically to distinguish an idle cluster, which uploads no events, from a lost one.
// Releases up to 0.4 neither write nor read it.
const heartbeatFile = "heartbeat"

// heartbeat is the contents of heartbeatFile.
type heartbeat struct {
	event.History               // duplicated from the BACKUP file, in case that is lost
	Time          time.Time     `json:"time"`
	Every         time.Duration `json:"every"`          // interval between heartbeats, in nanoseconds
	Position      uint64        `json:"position"`       // all events up to this position were archived
	Began         time.Time     `json:"began,omitzero"` // when the log was restored or recovered
	// Inherited is the last position before the restore or recovery. After a recovery it may exceed the positions in
	// Ancestors.
	Inherited uint64 `json:"inherited,omitzero"`
	// Complete is the recovery point: all events acknowledged before it are at or below Position. It may be long before
	// Time, because a node without a quorum is alive but does not know what other nodes have acknowledged.
	Complete time.Time `json:"complete,omitzero"`
	// Swept is the position up to which the uploader had completed all erasures, so no file should have their payloads.
	Swept uint64 `json:"swept,omitzero"`
}

// Beat writes a heartbeat, which records that the cluster is alive and that the next heartbeat is due after every.
// began is when the log was restored or recovered, or zero. All events acknowledged before complete must have been
// uploaded; a zero complete keeps the previous heartbeat's value. Beat returns ErrNotRead if another process has
// started uploading; the next Upload handles that case.
func (a *Archiver) Beat(ctx context.Context, every time.Duration, began, complete time.Time) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.log != "" {
		if err := a.checkWriter(ctx); err != nil {
			return err
		}
	}
	if a.log == "" || a.log != a.Log.LogID() {
		return ErrNotRead
	}
	h := heartbeat{
		History:  event.History{Log: a.log, Ancestors: a.Log.Ancestors()},
		Time:     time.Now().UTC(),
		Every:    every,
		Position: a.last,
		Began:    began.UTC(),
		Swept:    a.swept(),
	}
	h.Complete = complete.UTC()
	if complete.IsZero() {
		last, err := readHeartbeat(ctx, a.Store, a.dir())
		if err != nil {
			return err
		}
		if last.Log == a.log && last.Position <= a.last { // otherwise the archive has lost events, and the previous recovery point is invalid
			h.Complete = last.Complete
		}
	}
	if a.Inherited != nil {
		var err error
		if h.Inherited, err = a.Inherited(); err != nil {
			return err
		}
	}
	b, err := json.Marshal(h)
	if err != nil {
		return err
	}
	return a.send(ctx, heartbeatFile, bytes.NewReader(append(b, '\n')), false)
}

// readHeartbeat returns the last heartbeat in a directory, or the zero value if there is none that can be read.
func readHeartbeat(ctx context.Context, store Store, dir string) (h heartbeat, err error) {
	b, err := readOptional(ctx, store, dir+"/"+heartbeatFile)
	if err != nil || json.Unmarshal(b, &h) != nil {
		return heartbeat{}, err
	}
	return h, nil
}

// readOptional returns a small file, or nothing if it is missing or in cold storage.
func readOptional(ctx context.Context, store Store, name string) ([]byte, error) {
	b, err := store.Get(ctx, name, 0, maxMarker)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, ErrCold) {
		return nil, nil
	}
	return b, err
}

// claims holds the heartbeat and tree head, which record the position that an archive reached. Both are uploaded after
// the events they cover.
type claims struct {
	beat heartbeat
	head []byte // the signed tree head
}

// readClaims reads the heartbeat and tree head. Call it before listing the files, so that the claims cannot be newer
// than the listing.
func readClaims(ctx context.Context, store Store, dir string) (c claims, err error) {
	c.beat, err = readHeartbeat(ctx, store, dir)
	if err != nil {
		return c, err
	}
	c.head, err = readOptional(ctx, store, dir+"/"+HeadFile)
	return c, err
}

// position returns the highest position that the tree head or heartbeat records for log.
func (c *claims) position(log string) (position uint64) {
	lines := strings.SplitN(string(c.head), "\n", 3)
	if len(lines) == 3 && strings.HasSuffix(lines[0], "/"+log) { // a tree head's first two lines are its name and tree size
		if size, err := strconv.ParseUint(lines[1], 10, 64); err == nil {
			position = size
		}
	}
	if c.beat.Log == log {
		position = max(position, c.beat.Position)
	}
	return position
}
