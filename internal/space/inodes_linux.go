package space

import "syscall"

// lacksInodes reports whether the file system has no free inodes, apart from those of released ballast files.
func lacksInodes(dir string) bool {
	var s syscall.Statfs_t
	return syscall.Statfs(dir, &s) == nil && s.Files > 0 && s.Ffree <= pieces
}
