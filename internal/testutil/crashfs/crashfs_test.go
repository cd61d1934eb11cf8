package crashfs

import (
	"errors"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

func use(fs vfs.FS) error {
	lock, err := fs.Lock("a")
	if err != nil {
		return err
	}
	if err := errors.Join(lock.Close(), fs.Link("a", "b")); err != nil {
		return err
	}
	f, err := fs.ReuseForWrite("b", "c", vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	return f.Close()
}

func TestCloneDuringUse(t *testing.T) {
	fs, done := New(), make(chan error, 1)
	go func() {
		for t.Context().Err() == nil {
			fs.CrashClone(vfs.CrashCloneCfg{})
		}
	}()
	go func() {
		var err error
		for i := 0; i < 10_000 && err == nil; i++ {
			err = use(fs)
		}
		done <- err
	}()
	select {
	case err := <-done:
		if err != nil {
			t.Fatal(err)
		}
	case <-time.After(time.Minute):
		t.Fatal("the file system has deadlocked")
	}
}
