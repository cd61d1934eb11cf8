//go:build !unix

package cli

// ActAsOwner and ChownFunc do nothing on systems without Unix file ownership.
func ActAsOwner(string) error             { return nil }
func ChownFunc(string) func(string) error { return nil }

// OtherOwner finds no owner on this platform.
func OtherOwner(string) (uid, gid int, ok bool) { return 0, 0, false }
