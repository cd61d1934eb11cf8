package cluster

import (
	"errors"
	"strings"
	"sync"
	"testing"

	"cairn/cluster/membership"
)

// Only the first fatal error is reported. A storage failure blocks further writes even if it is not the first error.
func TestFatal(t *testing.T) {
	var told []error
	f := newFatal(func(err error) { told = append(told, err) })
	f.expel(membership.ErrRemoved)
	if err := f.Check(); err != nil {
		t.Errorf("a node that was removed stores until it ends: %v", err)
	}
	broken := errors.New("fsync failed")
	if err := f.Fail(broken); err != broken {
		t.Errorf("fail returned %v", err)
	}
	if err := f.Check(); !errors.Is(err, errEnded) || !strings.Contains(err.Error(), broken.Error()) {
		t.Errorf("after a failure, a write gets %v, want errEnded with the cause", err)
	}
	if len(told) != 1 || told[0] != membership.ErrRemoved {
		t.Errorf("told of %v", told)
	}
}

// recorded is a fatal error handler that records the errors for the test.
type recorded struct {
	*fatal
	mu   sync.Mutex
	list []error
}

func newRecorded() *recorded {
	r := &recorded{}
	r.fatal = newFatal(func(err error) {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.list = append(r.list, err)
	})
	return r
}

func (r *recorded) errs() []error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.list
}
