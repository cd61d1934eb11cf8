package sleep

import "sync"

// Mutex is a lock whose holder may wait for a disk, a peer or a timer. A goroutine blocked on a sync.Mutex would then stall
// the fake clock of testing/synctest, and with it the simulation; one blocked on a channel does not. The zero value is unlocked.
type Mutex struct {
	once sync.Once
	held chan struct{}
}

// Lock waits until m is free, and takes it.
func (m *Mutex) Lock() {
	m.once.Do(func() { m.held = make(chan struct{}, 1) })
	m.held <- struct{}{}
}

// Unlock releases m, which must be locked.
func (m *Mutex) Unlock() { <-m.held }
