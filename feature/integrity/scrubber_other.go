//go:build !linux

package integrity

import "github.com/cockroachdb/pebble/v2/vfs"

// This system has no way to bypass the page cache.

func readDirectly(f vfs.File) vfs.File { return f }
func evict(f vfs.File) vfs.File        { return f }
