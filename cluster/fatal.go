package cluster

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
)

// errEnded is returned for every write and every applied entry after a fatal error.
var errEnded = errors.New("this node had a fatal error and is shutting down")

// fatal handles unrecoverable errors. After Fail, nothing is stored or applied, even if the process has not exited yet.
type fatal struct {
	onFatal func(error) // Config.OnFatal, which is responsible for logging the error
	once    sync.Once
	ended   atomic.Pointer[error] // errEnded with its cause; nil before Fail
}

func newFatal(onFatal func(error)) *fatal { return &fatal{onFatal: onFatal} }

// Fail reports an error after which this node must not continue, and returns err. Only the first error is passed to
// onFatal.
func (f *fatal) Fail(err error) error {
	// Block writes even if expel has already called onFatal. Raft panics if it cannot store its term, possibly before onFatal has
	// logged anything, so the error that it gets names the cause.
	f.ended.CompareAndSwap(nil, new(fmt.Errorf("%w: %v", errEnded, err)))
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
	if err := f.ended.Load(); err != nil {
		return *err
	}
	return nil
}
