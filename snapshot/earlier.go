package snapshot

// earlierDirs returns the directories with the segments that this node had before it rejoined.
func (s *Store) earlierDirs() []string {
	if s.o.Earlier == nil {
		return nil
	}
	return s.o.Earlier()
}

// findEarlier returns the path of an intact copy of a log's segment in one of dirs, or "". A copy of the active segment may be
// longer than f.
func (s *Store) findEarlier(f part, dirs []string, log string) string {
	name := s.fs.PathBase(f.path)
	for _, dir := range dirs {
		f.path = s.fs.PathJoin(dir, name)
		if s.reusable(f, log) {
			return f.path
		}
	}
	return ""
}

func (s *Store) reusable(f part, log string) bool {
	if f.kind == segmentPart {
		return s.o.MayReuse(f.path, log) && s.verify(f) == nil
	}
	hash, err := hashPrefix(s.fs, f.path, f.size, false)
	return err == nil && hash == f.hash
}

// needSpace returns a *SpaceError unless size bytes are free or can be freed.
func (s *Store) needSpace(size int64) error {
	if s.o.MakeRoom != nil {
		s.o.MakeRoom(size)
	}
	return CheckSpace(s.fs, s.images.dir, size)
}
