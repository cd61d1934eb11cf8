package snapshot

import "github.com/cockroachdb/pebble/v2/vfs"

// Pin keeps a snapshot's state files on disk until Release, even if a newer snapshot supersedes it.
type Pin struct {
	Manifest *Manifest // must not be changed
	store    *Store
	ref      *snapshotRef
}

// Pin pins the newest snapshot. It returns nil if there is none.
func (s *Store) Pin() *Pin {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.newest == nil {
		return nil
	}
	s.newest.readers++
	return &Pin{s.newest.manifest, s, s.newest}
}

// OpenState opens a file of the pinned snapshot's Pebble checkpoint.
func (p *Pin) OpenState(name string) (vfs.File, error) {
	f, _, err := p.store.OpenState(p.ref.id, name)
	return f, err
}

// Release unpins the snapshot. It must be called exactly once.
func (p *Pin) Release() {
	if err := p.store.release(p.ref); err != nil {
		p.store.log.Warn("superseded snapshot not removed", "id", p.ref.id, "error", err)
	}
}
