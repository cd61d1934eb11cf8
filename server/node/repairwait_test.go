package node

import (
	"io"
	"testing"
	"testing/synctest"
	"time"

	eventlog "cairn/log"
)

// A waiting node repeats its downloads only while a peer has not delivered, and once more before it gives up.
func TestRepair_DownloadsBackOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for failure, want := range map[error]int{nil: 1, io.ErrUnexpectedEOF: 31} {
			r := &repair{situation: situation{kind: damagedSegment}, deadline: time.Now().Add(peerPatience)}
			for _, write := range r.watch([]eventlog.Copy{func(io.Writer) error { return failure }, func(io.Writer) error { return nil }}) {
				_ = write(io.Discard)
			}
			got := 0
			for !r.timedOut {
				r.tried = []action{actCorrect, actFetch, actMerge}
				if err := r.wait(t.Context()); err != nil {
					t.Fatal(err)
				}
				if plan(r.situation) == actFetch {
					got++
				}
			}
			if got != want {
				t.Errorf("after a download that returned %v: %d more rounds, want %d", failure, got, want)
			}
		}
	})
}
