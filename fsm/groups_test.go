package fsm_test

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"cairn/event"
	. "cairn/fsm/fsmtest"
	"cairn/fsm/group"
	"cairn/fsm/index"
	"cairn/internal/testutil/crashfs"
	"cairn/internal/testutil/sample"
)

// Under random worker and leader actions, every event gets exactly one final result, in order within its ordering key. Restarts,
// crashes, rebuilds and snapshot installs produce the same records.
func TestGroups_SettleOnceInOrder(t *testing.T) {
	sample.Checks(t, 25)
	handed := 0
	rapid.Check(t, func(t *rapid.T) {
		w := NewGroupModel(t, rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "seed"), 1)))
		defer func() { _ = w.M.Close() }()
		for range rapid.IntRange(20, 200).Draw(t, "steps") {
			w.Step(false)
		}
		if len(w.L.Logs) < 60 { // followers restart every few entries, which takes most of the time
			follow(t, w)
		}
		for n := 1; ; n++ {
			if w.Step(true); n%32 > 0 {
				continue
			}
			open := slices.ContainsFunc(Records(t, w.M, w.Group()), func(r string) bool { return !strings.Contains(r, "c\"=") })
			if !open && len(w.Settled) == len(w.KeyOf) {
				break
			}
			if n == 32_000 {
				t.Fatalf("it does not end: %d of %d settled, %q", len(w.Settled), len(w.KeyOf), Records(t, w.M, w.Group()))
			}
		}
		handed += w.Handed
	})
	if handed == 0 {
		t.Error("nothing was handed out")
	}
}

// follow applies the log on two replicas with random faults, and compares their records.
func follow(t *rapid.T, w *GroupModel) {
	a, b := &Replica{Logs: w.L.Logs, Fs: crashfs.New()}, &Replica{Logs: w.L.Logs, Fs: crashfs.New()}
	a.Open(t)
	b.Open(t)
	defer func() { _, _ = a.M.Close(), b.M.Close() }()
	for a.Behind() || b.Behind() {
		if !b.Behind() || a.Behind() && rapid.Bool().Draw(t, "the first goes on") {
			a.AnyStep(t, b)
		} else {
			b.AnyStep(t, a)
		}
	}
	want := Records(t, w.M, w.Group())
	for _, r := range []*Replica{a, b} {
		if got := Records(t, r.M, r.M.Groups().Find("mailer")); !slices.Equal(got, want) {
			t.Fatalf("a follower has other records:\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
		}
	}
}

var _ group.Reader = (*index.Index)(nil)

// Moving a consumer group's position is accepted only during the pause in which its caller saw no leases. Otherwise two workers
// could hold the same event. The pause expires by itself, because the caller may have crashed.
func TestGroups_MovedOnlyWhilePaused(t *testing.T) {
	w := NewGroupModel(t, SeededRand())
	defer w.M.Close()
	w.Apply(Appended(One("k-1", "T")))
	refuse := func(why string, paused uint64) {
		t.Helper()
		// The rejection must be final. If it were retried, the older of two concurrent moves would override the newer.
		if o := moved(w, 0, paused); o.Code != event.Refused {
			t.Errorf("%s: %+v", why, o)
		}
	}
	older := pause(w, time.Minute)
	w.Now += time.Second
	newer := pause(w, time.Minute)
	refuse("somebody else has begun to move it", older)
	if o := moved(w, 0, newer); !o.OK() {
		t.Errorf("the newer request: %+v", o)
	}
	job := LeaseNext(w) // delivery works again, because the move ended the pause
	refuse("it is not paused", newer)
	abandoned := pause(w, time.Minute)
	w.Now += time.Minute
	refuse("it took too long", abandoned)
	answer := One("answers", "Answered")
	answer.Settles = []event.Settlement{job}
	if o := w.Apply(Appended(answer)); !o.OK() {
		t.Errorf("the worker's answer: %+v", o)
	}
	w.Apply(Appended(One("k-1", "T")))
	LeaseNext(w) // delivery works again, because the pause has expired

	lasting := pause(w, 0)
	if also := pause(w, time.Minute); also != lasting {
		t.Errorf("a short pause replaced the one until the group is resumed: %d, %d", also, lasting)
	}
	if o := moved(w, 0, lasting); !o.OK() || !w.Group().Paused(int64(w.Now+1000*time.Hour)) {
		t.Errorf("a move ended the pause of a person: %+v", o)
	}
}
