package integrity

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"golang.org/x/time/rate"

	"cairn/feature/task"
	"cairn/internal/watchdog"
)

// The rate limit applies to bytes, regardless of the size of each read.
func TestScrub_Rate(t *testing.T) {
	const perSecond, size = 1 << 20, 5<<20 + scrubPiece
	fs := vfs.NewMem()
	f, err := fs.Create("file", vfs.WriteCategoryUnspecified)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := f.Write(make([]byte, size)); err != nil {
		t.Fatal(err)
	}
	for name, read := range map[string]func(f vfs.File, p []byte) error{
		"one read": func(f vfs.File, p []byte) error {
			_, err := f.ReadAt(p, 0)
			return err
		},
		"many reads": func(f vfs.File, p []byte) error {
			for n := 0; n < len(p); {
				m, err := f.Read(p[n:])
				if n += m; err != nil {
					return err
				}
			}
			return nil
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := &Scrubber{limit: rate.NewLimiter(perSecond, scrubPiece)}
				f, err := s.slow(t.Context(), fs).Open("file")
				if err != nil {
					t.Fatal(err)
				}
				defer f.Close()
				begun := time.Now()
				if err := read(f, make([]byte, size)); err != nil {
					t.Fatal(err)
				}
				// The first chunk is not delayed, because it fits the rate limiter's initial burst.
				if took := time.Since(begun); took < 4990*time.Millisecond || took > 5010*time.Millisecond || s.bytes.Load() != size {
					t.Errorf("%d bytes took %s, want 5s", s.bytes.Load(), took)
				}
			})
		})
	}
}

// The scrubber reads at an eighth of its rate while appends are waiting for the disk.
func TestScrub_YieldsToAppends(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		busy := true
		s := &Scrubber{limit: rate.NewLimiter(scrubPiece, scrubPiece), busy: func() bool { return busy }}
		begun := time.Now()
		for _, want := range []int{task.BusyShare - 1, 2*task.BusyShare - 1, 2 * task.BusyShare} { // the first piece is not delayed
			if err := s.wait(t.Context(), scrubPiece); err != nil {
				t.Fatal(err)
			}
			if took := time.Since(begun).Round(time.Second); took != time.Duration(want)*time.Second {
				t.Errorf("busy %v: %s have passed, want %d s", busy, took, want)
			}
			busy = want < 2*task.BusyShare-1
		}
	})
}

// A disabled scrubber reads nothing. Any read would panic, because this one has no state machine.
func TestScrub_Off(t *testing.T) {
	synctest.Test(t, func(*testing.T) {
		tasks := task.NewRunner(slog.New(slog.DiscardHandler))
		tasks.Intercept = func(k *task.Task) {
			if k.Name == "repair" { // this task always runs, for corruption that other readers find
				k.Step = func(context.Context) error { return task.ErrDone }
			}
		}
		s := StartScrubber(ScrubberOptions{Rate: -1, Tasks: tasks})
		synctest.Wait()
		s.Close()
	})
}

// At a very low rate, the wait for one piece takes longer than the task may go without progress.
func TestScrub_ReportsProgressAtAnyRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &Scrubber{limit: rate.NewLimiter(500, scrubPiece)}
		last, longest := time.Now(), time.Duration(0)
		note := func() {
			longest = max(longest, time.Since(last))
			last = time.Now()
		}
		for range 2 { // the first piece is not delayed
			if err := s.wait(watchdog.With(t.Context(), note), scrubPiece); err != nil {
				t.Fatal(err)
			}
		}
		note()
		if longest > 2*time.Second {
			t.Errorf("no progress was reported for %s, want at most 2s", longest)
		}
	})
}
