//go:build unix

package cli

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

func owner(path string) (uid, gid int, err error) {
	st, err := os.Stat(path)
	if err != nil {
		return 0, 0, err
	}
	sys := st.Sys().(*syscall.Stat_t) // the type that os.Stat returns on Unix
	return int(sys.Uid), int(sys.Gid), nil
}

// If the process runs as root, ActAsOwner switches it permanently to the user who owns a data
// directory. The node's service runs as that user and must be able to open all files that are
// written here, even after a crash.
func ActAsOwner(dir string) error {
	uid, gid, ok := OtherOwner(dir)
	if !ok { // a missing directory is reported later, when it is opened
		return nil
	}
	if err := errors.Join(syscall.Setgroups([]int{gid}), syscall.Setgid(gid), syscall.Setuid(uid)); err != nil {
		return fmt.Errorf("%s belongs to user %d, and this process can't become that user (%w): run the command with 'sudo -u #%d'", dir, uid, err, uid)
	}
	return nil
}

// ChownFunc returns a function that recursively chowns a path to the owner of dir, or nil if the process is not root or
// no change is needed. If dir does not exist, it uses the owner of the service's adjacent .log-id file, or else of the
// parent directory.
func ChownFunc(dir string) func(path string) error {
	uid, gid, err := owner(dir)
	for _, beside := range []string{dir + ".log-id", filepath.Dir(dir)} {
		if errors.Is(err, fs.ErrNotExist) {
			uid, gid, err = owner(beside)
		}
	}
	if os.Geteuid() != 0 || err != nil || uid == 0 {
		return nil
	}
	return func(made string) error {
		return filepath.WalkDir(made, func(path string, _ fs.DirEntry, err error) error {
			return errors.Join(err, os.Lchown(path, uid, gid))
		})
	}
}

// OtherOwner returns the owner of dir. ok is true if this process is root and dir belongs to another user.
func OtherOwner(dir string) (uid, gid int, ok bool) {
	uid, gid, err := owner(dir)
	return uid, gid, os.Geteuid() == 0 && err == nil && uid != 0
}
