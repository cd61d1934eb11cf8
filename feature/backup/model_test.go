package backup

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"cairn/event"
	"cairn/feature/archive"
	"cairn/internal/testutil/sample"
)

var histories = flag.Uint64("histories", 8, "how many random histories TestModel runs; TEST_SEED is the seed of the first")

// model performs random operator actions and tracks their expected results.
type model struct {
	*world
	random *rand.Rand
	story  []string

	real   []*era  // the successive production logs
	copies []*site // restored copies that have used the same archive

	// These sets hold event IDs and token names from production only.
	erased, deleted, revoked map[string]bool
	forgotten                map[string]bool // erasures and revocations that a restore reported as possibly lost

	damaged, wentBack bool // a file was lost or truncated; a restore omitted events
}

// era is the period during which one log served production.
type era struct {
	*site
	all []event.Event // the log's events when it was retired
}

// In random operator histories, a restore returns exactly the events up to its restore point, or fails for a valid reason. A
// check reports an intact archive only if a restore succeeds.
//
// For a longer run, use 'go test ./feature/backup -run TestModel -histories 2000'.
func TestModel(t *testing.T) {
	sample.Long(t)
	first := sample.Seed(t)
	for seed := first; seed < first+*histories; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			inWorld(t, func(w *world, s *site) {
				m := &model{world: w, random: rand.New(rand.NewPCG(seed, 62)), real: []*era{{site: s}}}
				m.erased, m.deleted, m.revoked, m.forgotten = map[string]bool{}, map[string]bool{}, map[string]bool{}, map[string]bool{}
				defer func() {
					if w.t.Failed() {
						w.t.Logf("TEST_SEED=%d did this:\n%s", seed, strings.Join(m.story, "\n"))
					}
				}()
				m.run()
			})
		})
	}
}

func (m *model) tell(format string, args ...any) {
	m.story = append(m.story, time.Now().UTC().Format(time.TimeOnly)+" "+fmt.Sprintf(format, args...))
}

func (m *model) production() *era { return m.real[len(m.real)-1] }

func (m *model) run() {
	first := m.production()
	if m.random.IntN(2) == 0 {
		m.tell("require tokens")
		first.requireTokens()
	}
	first.createToken()
	first.createToken()
	first.append(5)
	if m.random.IntN(4) == 0 {
		m.tell("back up into the place of the archive")
		must(m.t, first.backUp())
	}
	m.pass(0)
	harms := m.random.IntN(2) == 0
	for range 30 {
		s := m.running[m.random.IntN(len(m.running))]
		switch m.random.IntN(16) {
		case 0, 1, 2:
			m.tell("append to %s", s.log)
			s.append(1 + m.random.IntN(12))
		case 3:
			m.pass(time.Duration(m.random.IntN(4)) * beatEvery)
			_, err := s.archiver.StoreOld(m.t.Context(), time.Now().Add(time.Hour))
			must(m.t, err)
			m.tell("all have uploaded; %s has its old segments", s.log)
		case 4, 5:
			m.eraseOne(s)
		case 6:
			m.deleteOne(s)
		case 7:
			m.revokeOne(s)
		case 8:
			m.tell("back up %s: %v", m.production().log, m.production().backUp())
		case 9:
			m.startCopy()
		case 10, 11:
			if !m.replaceProduction() {
				return
			}
		case 12:
			if harms {
				m.harm()
			}
			m.checkAgrees()
		case 13:
			if s != m.production().site {
				m.tell("stop the copy %s", s.log)
				s.stop()
			}
		default:
			m.restoreFlaky()
		}
	}
	m.checkAgrees()
}

// pick returns a random application event that still has its payload.
func (m *model) pick(s *site) (e event.Event, ok bool) {
	all := slices.DeleteFunc(s.events(), func(e event.Event) bool {
		return event.IsSystem(e.Stream) || e.Erased || s.machine.Deletions().IsWipeable(e.Position) || s.machine.Erasures().Erased(e.Position)
	})
	if len(all) == 0 {
		return e, false
	}
	return all[m.random.IntN(len(all))], true
}

func (m *model) eraseOne(s *site) {
	e, ok := m.pick(s)
	if !ok {
		return
	}
	left := s.erase(e.Position)
	m.tell("erase position %d in %s: %v", e.Position, s.log, left)
	if s != m.production().site {
		return
	}
	m.erased[e.ID] = true
	delete(m.forgotten, e.ID)
	if has := m.having(e.ID); len(m.copies) == 0 && !m.damaged && (left != nil || len(has) > 0) {
		m.t.Fatalf("the erasure has not reached all past logs: %v, %q", left, has)
	}
}

func (m *model) deleteOne(s *site) {
	picked, ok := m.pick(s)
	if !ok {
		return
	}
	m.tell("delete %s in %s", picked.Stream, s.log)
	for _, e := range s.events() {
		m.deleted[e.ID] = m.deleted[e.ID] || e.Stream == picked.Stream && s == m.production().site
	}
	s.delete(picked.Stream)
}

func (m *model) revokeOne(s *site) {
	if all := s.machine.Access().Callers(); len(all) > 0 {
		c := all[m.random.IntN(len(all))]
		m.tell("revoke %s in %s", c.Name, s.log)
		if s.revoke(c.Number); s == m.production().site {
			m.revoked[c.Name] = true
			delete(m.forgotten, c.Name)
		}
	}
	s.createToken()
}

func (m *model) harm() {
	files := slices.Sorted(maps.Keys(m.segments()))
	if len(files) == 0 {
		return
	}
	m.damaged = true
	if path := files[m.random.IntN(len(files))]; m.random.IntN(2) == 0 {
		m.tell("lose %s", path)
		must(m.t, m.fs.Remove(path))
	} else {
		m.tell("cut %s", path)
		m.cut(path)
	}
}

// startCopy starts a restored copy that uses production's archive while production is idle.
func (m *model) startCopy() {
	if s, _ := m.restoreAt(m.moment()); s != nil {
		m.tell("%s is a copy", s.log)
		m.copies = append(m.copies, s)
		m.pass(beatEvery)
	}
}

// replaceProduction stops or kills production and restores it. It reports whether the restore succeeded.
func (m *model) replaceProduction() bool {
	old := m.production()
	if old.all = old.events(); m.random.IntN(2) == 0 {
		m.tell("stop %s", old.log)
		old.stop()
	} else {
		m.tell("kill %s", old.log)
		old.kill()
	}
	m.pass(time.Duration(m.random.IntN(5)) * beatEvery)
	at := m.moment()
	s, r := m.restoreAt(at)
	if s == nil {
		return false
	}
	m.tell("%s is production", s.log)
	if m.mayForget(r) {
		maps.Copy(m.forgotten, m.erased)
		maps.Copy(m.forgotten, m.revoked)
	}
	m.real, m.wentBack = append(m.real, &era{site: s}), m.wentBack || !at.IsZero()
	m.pass(0)
	return true
}

// moment returns a random restore time, or zero for the end of the log.
func (m *model) moment() time.Time {
	if m.random.IntN(3) == 0 {
		return time.Time{}
	}
	e := m.real[m.random.IntN(len(m.real))]
	all := e.known()
	return time.Unix(0, all[m.random.IntN(len(all))].Time).Add(time.Duration(m.random.IntN(2)) * time.Second / 2)
}

func (e *era) known() []event.Event {
	if e.all != nil {
		return e.all
	}
	return e.events()
}

// restoreFlaky restores from a store whose downloads may fail briefly or permanently.
func (m *model) restoreFlaky() {
	m.store.calls.Store(0)
	switch from := int64(m.random.IntN(60)); m.random.IntN(3) {
	case 0:
		m.tell("the store fails now and then")
		m.store.fails = func(call int64) bool { return call >= from && call < from+4 }
	case 1:
		m.tell("the store fails from request %d on", from)
		m.store.fails = func(call int64) bool { return call >= from }
	}
	defer func() { m.store.fails = nil }()
	if s, _ := m.restoreAt(m.moment()); s != nil {
		s.kill()
	}
}

// restoreAt restores to the given time, selects the correct log if there are several, and compares the result with the model. It
// returns nil if the restore is rejected.
func (m *model) restoreAt(at time.Time) (*site, *Restored) {
	live := m.real[0]
	for _, e := range m.real {
		if at.IsZero() || !e.began.After(at) {
			live = e
		}
	}
	s, r, err := m.restore(RestoreOptions{Time: at}, "")
	m.tell("restore as of %s, when %s was live: %+v, %v", at.UTC().Format("15:04:05.0"), live.log, r, err)
	if errors.As(err, new(*archive.SeveralError)) {
		if len(m.copies) == 0 && !m.wentBack && !m.damaged {
			m.t.Fatalf("a question without a reason: %v", err)
		}
		s, r, err = m.restore(RestoreOptions{Time: at}, live.log)
		m.tell("with its name: %+v, %v", r, err)
	}
	damaged, damage := errors.AsType[*DamagedError](err)
	if damage && damaged.Position > 0 && m.store.fails == nil {
		m.followAdvice(damaged)
	}
	switch down := m.store.fails != nil && m.store.fails(1<<40); {
	case err == nil:
		m.compare(s, r, live, at)
	case down && !damage && errors.Is(err, io.ErrUnexpectedEOF):
	case !m.damaged, !damage && m.store.fails == nil && !errors.As(err, new(*UncoveredError)) && !errors.As(err, new(*archive.SeveralError)):
		m.t.Fatalf("a refusal without a reason: %v", err)
	}
	return s, r
}

// followAdvice checks that a restore to the position suggested by a DamagedError succeeds.
func (m *model) followAdvice(d *DamagedError) {
	s, r, err := m.restore(RestoreOptions{Position: d.Position, WithoutLost: true}, d.Name)
	if err != nil || r.Position != d.Position {
		m.t.Fatalf("the advice does not work: %+v, %v", r, err)
	}
	s.kill()
}

// mayForget reports whether the restore warned that later erasures and revocations may be missing.
func (m *model) mayForget(r *Restored) bool {
	if len(r.Rivals) > 0 && len(m.copies) == 0 || (len(r.Damaged) > 0 || r.Unseen != "") && !m.damaged {
		m.t.Fatalf("a warning without a reason: %+v", r)
	}
	return len(r.Rivals) > 0 || len(r.Damaged) > 0 || r.Unseen != ""
}

// compare compares a restored node with the log that served production at the given time.
func (m *model) compare(s *site, r *Restored, live *era, at time.Time) {
	want := slices.DeleteFunc(slices.Clone(live.known()), func(e event.Event) bool { return !at.IsZero() && e.Time > at.UnixNano() })
	got := s.events()[:r.Position]
	if len(got) > len(want) || r.Position < min(uint64(len(want)), live.stored) {
		m.t.Fatalf("restored %d events, but that moment had %d, and the archive %d", len(got), len(want), live.stored)
	}
	if len(got) < len(want) && (r.CompleteUntil == "" || r.CompleteUntil >= event.FormatTime(want[len(got)].Time) || r.EndsEarly == at.IsZero()) {
		m.t.Fatalf("restored %d of %d events, and does not say so", len(got), len(want))
	}
	strict := !m.mayForget(r)
	for i, e := range got {
		switch gone := e.Erased || s.machine.Erasures().Erased(e.Position); {
		case e.ID != want[i].ID || e.Time != want[i].Time:
			m.t.Fatalf("position %d is %q, want %q", e.Position, e.ID, want[i].ID)
		case gone && !m.erased[e.ID] && !m.deleted[e.ID]:
			m.t.Fatalf("position %d has lost its data", e.Position)
		case !gone && m.erased[e.ID] && !m.forgotten[e.ID] && strict:
			m.t.Fatalf("position %d was erased, and is back", e.Position)
		}
		if e.Type != event.TypeTokenCreated {
			continue
		}
		switch name, valid := s.machine.Access().Name(e.Position), s.machine.Access().IsValid(e.Position); {
		case valid && m.revoked[name] && !m.forgotten[name] && strict:
			m.t.Fatalf("%s was revoked, and is back", name)
		case !valid && !m.revoked[name]:
			m.t.Fatalf("%s is not valid any more", name)
		}
	}
}

// checkAgrees verifies that a check predicts the result of a restore.
func (m *model) checkAgrees() {
	live := m.production()
	c, err := m.check(live.log)
	m.tell("check %s: %+v, %v", live.log, c, err)
	if err != nil || len(c.Findings) > 0 {
		if !m.damaged {
			m.t.Fatal("the check fails without a reason")
		}
		if err != nil || c.Restorable == 0 {
			return
		}
	}
	var o RestoreOptions
	if len(c.Findings) > 0 {
		o.Position = c.Restorable
	} else if c.Restorable < live.stored {
		m.t.Fatalf("it is called intact, but position %d was stored", live.stored)
	}
	s, r, err := m.restore(o, live.log)
	if err != nil || r.Position != c.Restorable || r.LastTime != c.RestorableTime {
		m.t.Fatalf("the restore after the check: %+v, %v", r, err)
	}
	s.kill()
}
