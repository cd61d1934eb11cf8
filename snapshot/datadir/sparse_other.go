//go:build !linux

package datadir

func deallocateZeros(string) error { return nil }
