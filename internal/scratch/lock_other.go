//go:build !linux && !darwin

package scratch

func lock(string) (release func()) { return func() {} }

func isAbandoned(string) bool { return false }
