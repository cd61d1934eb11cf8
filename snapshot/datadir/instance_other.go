//go:build !linux

package datadir

// Instance returns "", because it is implemented only for Linux.
func (d *Dir) Instance() string { return "" }
