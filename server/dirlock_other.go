//go:build !linux && !darwin

package server

// lockDir does nothing on platforms other than Linux and macOS.
func lockDir(string) (release func()) { return func() {} }
