package archive

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
)

// A removal drops every archived row file that was uploaded before it, unless the file is known to be clean. A file is clean
// if it belongs to a snapshot that some node took after wiping the payloads from its own files. That is a fact about the
// file's contents, so it holds on every node, and is recorded by hash.
//
// The nodes have different files, so normally only the uploader knows which archived ones are clean. It lists them for the
// other nodes in the file CLEAN. A missing or outdated list never keeps removed data; it only causes another upload.

// allRows is a sentinel position that selects the rows of every archived state for removal.
const allRows = math.MaxUint64

// rowFilter selects the row files in one log's directory that may be derived from payloads removed up to a position.
type rowFilter struct {
	dir     string
	through uint64
	clean   map[string]bool // by StateFile.contentName
	// ofDeletions means that the file CLEAN proves nothing, because an erasure may have written it before the node had removed
	// the rows of earlier deletions.
	ofDeletions bool
}

// addClean exempts the files of s, and returns true, if s is free of the payloads. s may be nil.
func (r *rowFilter) addClean(s *State) bool {
	if s == nil || s.Wiped < r.through {
		return false
	}
	if r.clean == nil {
		r.clean = map[string]bool{}
	}
	for _, f := range s.Files {
		r.clean[f.contentName()] = true
	}
	return true
}

// readClean exempts the files that the archive lists as clean. It reports whether there is a sufficiently recent list.
func (r *rowFilter) readClean(ctx context.Context, store Store) (found bool) {
	for _, name := range []string{stateClean, stateManifest} {
		if name == stateClean && r.ofDeletions {
			continue
		}
		s, _ := readStateList(ctx, Retrying(store), r.dir, name) // an unreadable list exempts nothing, and must not block an erasure
		if r.addClean(s) {
			found = true
		}
	}
	return found
}

// matches reports whether the named file must be removed.
func (r *rowFilter) matches(name string) bool {
	wiped, contentName, isRows := parseRowsName(r.dir+"/", name)
	return isRows && wiped < r.through && !r.clean[contentName]
}

// list returns the files that must be removed.
func (r *rowFilter) list(ctx context.Context, store Store) ([]File, error) {
	files, err := store.List(ctx, r.dir+"/"+stateDir)
	return slices.DeleteFunc(files, func(f File) bool { return f.Size == 0 || !r.matches(f.Name) }), err
}

// drop deletes the matching files. If the store forbids deletes, it overwrites them with empty files.
func (r *rowFilter) drop(ctx context.Context, store Store) error {
	files, err := r.list(ctx, store)
	if err != nil {
		return err
	}
	for _, f := range files {
		err := store.Delete(ctx, f.Name)
		if errors.Is(err, ErrReadOnly) {
			err = store.Put(ctx, f.Name, bytes.NewReader(nil), false)
		}
		if err != nil {
			return fmt.Errorf("remove %s: %w", store.String(f.Name), err)
		}
	}
	return nil
}

// exemptCleanRows adds the archive's lists and the node's own clean files to rows. It publishes the latter if the archive
// lacks a list for a file that is kept. own may be nil. The caller must not hold mu.
func (a *Archiver) exemptCleanRows(ctx context.Context, rows *rowFilter, own *State) error {
	older, err := rows.list(ctx, a.Store)
	if err != nil || len(older) == 0 {
		return err
	}
	isListed := rows.readClean(ctx, a.Store)
	rows.addClean(own)
	keepsSome := slices.ContainsFunc(older, func(f File) bool { return !rows.matches(f.Name) })
	if isListed || !keepsSome {
		return nil
	}

	list := State{Format: stateFormat, Wiped: own.Wiped, Files: own.Files}
	encoded, err := list.Encode()
	if err != nil {
		return err
	}
	if err := a.sendTo(ctx, rows.dir+"/"+stateClean, bytes.NewReader(encoded), false); err != nil { // a full store must not block an erasure
		a.Logger.Info("cannot list the state files that a removal keeps, so they may be uploaded again", "error", err)
	}
	return nil
}

// LacksCleanList reports whether the archive has row files from before the removals up to position through, and no node has
// listed the clean ones yet. Remove would then drop all those that another node has uploaded.
func (a *Archiver) LacksCleanList(ctx context.Context, through uint64) (bool, error) {
	rows := rowFilter{dir: a.dir(), through: through}
	older, err := rows.list(ctx, a.Store)
	return err == nil && len(older) > 0 && !rows.readClean(ctx, a.Store), err
}
