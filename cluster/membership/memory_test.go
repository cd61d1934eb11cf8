package membership

import (
	"errors"
	"fmt"
	"maps"
	"sync"

	"cairn/internal/nodeid"
)

// forgetful is a Memory that is not persisted.
type forgetful struct {
	mu      sync.Mutex
	logID   string
	met     map[string]nodeid.Meeting
	upgrade []byte
}

func (f *forgetful) LogID() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.logID
}

// SetLogID fails if another log ID is already set.
func (f *forgetful) SetLogID(id string) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.logID != "" && f.logID != id {
		return fmt.Errorf("this node is of log %s, not of %s", f.logID, id)
	}
	f.logID = id
	return nil
}

func (f *forgetful) ForgetLogID() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.logID = ""
	return nil
}

func (f *forgetful) Former() (logID, file string) { return "", "" }

// Knows claims to know every earlier start of the node, so that it never appears rolled back.
func (f *forgetful) Knows(string) bool { return true }

func (f *forgetful) Met(server string) nodeid.Meeting {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.met[server]
}

func (f *forgetful) Meet(met map[string]nodeid.Meeting) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.met == nil {
		f.met = map[string]nodeid.Meeting{}
	}
	maps.Copy(f.met, met)
	return nil
}

func (f *forgetful) Upgrade() []byte {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.upgrade
}

func (f *forgetful) SetUpgrade(b []byte) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.upgrade = b
	return nil
}

// Renew always fails, because there is no disk on which to store a new server ID.
func (f *forgetful) Renew(string) error { return errors.New("the node has no disk") }
