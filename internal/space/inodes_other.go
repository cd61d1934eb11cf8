//go:build !linux

package space

func lacksInodes(string) bool { return false }
