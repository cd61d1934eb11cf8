package cluster

import (
	"errors"
	"sync"
	"sync/atomic"
)

// errEnded is returned for every write and every applied entry after a fatal error.
var errEnded = errors.New("this node had a fatal error and is shutting down")

// fatal handles unrecoverable errors. After Fail, nothing is stored or applied, even if the process has not exited yet.
type fatal struct {
	onFatal func(error) // Config.OnFatal, which is responsible for logging the error
	once    sync.Once
	ended   atomic.Bool
}

func newFatal(onFatal func(error)) *fatal { return &fatal{onFatal: onFatal} }

// Fail reports an error after which this node must not continue, and returns err. Only the first error is passed to
// onFatal.
func (f *fatal) Fail(err error) error {
	f.ended.Store(true) // block writes even if expel has already called onFatal
	f.expel(err)
	return err
}

// expel shuts down a node that is intact but must leave the cluster. Unlike Fail it still allows writes, because they
// do no harm and Raft would panic if they failed.
func (f *fatal) expel(err error) {
	f.once.Do(func() { f.onFatal(err) })
}

// Check returns errEnded after Fail.
func (f *fatal) Check() error {
	if f.ended.Load() {
		return errEnded
	}
	return nil
}
