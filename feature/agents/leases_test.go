package agents

import (
	"testing"
	"testing/synctest"
	"time"

	"cairn/client"
)

// A lease is extended automatically for an hour. Each call of the method "again" restarts that hour.
func TestLeases_Again(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLeases(nil)
		d := &client.Delivery{Expires: time.Now().Add(1000 * time.Hour)} // far enough ahead that no extension request is sent
		held := func() int {
			synctest.Wait()
			l.mu.Lock()
			defer l.mu.Unlock()
			return len(l.extending)
		}
		l.extend(d)
		time.Sleep(maxLease - time.Minute)
		l.again(d)
		time.Sleep(maxLease - time.Minute)
		if held() != 1 {
			t.Error("it ended with the first hour")
		}
		time.Sleep(time.Minute)
		if held() != 0 {
			t.Error("it never ends")
		}
	})
}
