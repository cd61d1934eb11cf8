package snapshot

import "strings"

// Image returns the name of the image (gen-N directory) in use.
func (s *Store) Image() string { return s.images.Current() }

// Leftovers lists data directories other than the newest snapshot and the current image: superseded ones that are still
// being read or could not be removed, and those of a running or abandoned install.
func (s *Store) Leftovers() ([]string, error) {
	s.mu.Lock()
	newest := ""
	if s.newest != nil {
		newest = s.newest.id
	}
	s.mu.Unlock()
	current := s.images.Current()
	unfinished := func(name string) bool { return strings.HasSuffix(name, tmpSuffix) }
	locations := []struct {
		dir        string
		isLeftover func(name string) bool // selects leftover directories; unrelated names such as lost+found are ignored
	}{
		{s.o.Dir, func(name string) bool {
			_, snapshot := folderNumber(name)
			return snapshot && name != newest || unfinished(name)
		}},
		{s.images.dir, func(name string) bool {
			otherImage := imageNumber(name) > 0 && name != current
			return otherImage || name == incomingName || unfinished(name)
		}},
		{s.images.Path(current), func(name string) bool { return strings.HasPrefix(name, checkpointPrefix) }},
	}

	var left []string
	for _, location := range locations {
		names, err := list(s.fs, location.dir)
		if err != nil {
			return nil, err
		}
		for _, name := range names {
			if location.isLeftover(name) {
				left = append(left, s.fs.PathJoin(location.dir, name))
			}
		}
	}
	return left, nil
}

// SyncRemovals makes it durable that snapshots, images and files of the current image were deleted. Until their
// directories are synced, a power failure can bring them back.
func (s *Store) SyncRemovals() error {
	image := s.images.Dir()
	for _, dir := range []string{s.o.Dir, s.images.dir, image, s.fs.PathJoin(image, logName), s.fs.PathJoin(image, stateName)} {
		if err := SyncDir(s.fs, dir); err != nil {
			return s.note(err)
		}
	}
	return nil
}
