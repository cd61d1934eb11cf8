package backup

import (
	"errors"
	"io"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/event"
	"cairn/feature/archive"
	eventlog "cairn/log"
)

// expect restores, checks the source log and position, and returns the running node.
func (w *world) expect(o RestoreOptions, name string, from *site, position uint64) *site {
	w.t.Helper()
	s, r, err := w.restore(o, name)
	if err != nil || r.From != from.log || r.Position != position {
		w.t.Fatalf("restored %+v, want position %d of log %s: %v", r, position, from.log, err)
	}
	return s
}

func (w *world) expectQuestion(o RestoreOptions, logs int) {
	w.t.Helper()
	_, r, err := w.restore(o, "")
	if several, ok := errors.AsType[*archive.SeveralError](err); !ok || len(several.Logs) != logs {
		w.t.Fatalf("restored %+v, want a choice of %d logs: %v", r, logs, err)
	}
}

// After a restore that went too far back, a later point can still be restored from the old log.
func TestPlace_TooFarBack(t *testing.T) {
	inWorld(t, func(w *world, old *site) {
		old.append(34)
		moment := time.Now()
		old.append(5)
		old.stop()
		w.pass(3 * beatEvery)
		back := w.expect(RestoreOptions{Position: 10}, "", old, 10)
		back.append(2)
		back.stop()
		w.expect(RestoreOptions{Time: moment}, "", old, 35).kill()
		w.expect(RestoreOptions{Position: 35}, "", old, 35).kill()
		w.expect(RestoreOptions{}, "", back, 13).kill()
		w.expectQuestion(RestoreOptions{Position: 12}, 2)
		w.expect(RestoreOptions{Position: 12, PositionLog: old.log}, "", old, 12).kill()
		must(t, w.fs.RemoveAll(w.store.String(old.log)))
		w.expectQuestion(RestoreOptions{Time: moment}, 1)
	})
}

// If a restored copy has the newest event in production's archive, the operator must choose which log to restore.
func TestPlace_ACopyAppendsLast(t *testing.T) {
	for name, position := range map[string]uint64{"production is quiet": 40, "production is lost before its next heartbeat": 10} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(w *world, real *site) {
				real.append(39)
				w.pass(0)
				copied := w.expect(RestoreOptions{Position: position}, "", real, position)
				copied.append(3)
				if copied.upload(); position == 40 {
					w.pass(beatEvery)
				}
				if doubt, err := real.archiver.Doubt(w.t.Context()); err != nil || !strings.Contains(doubt, copied.log) || !strings.Contains(doubt, "--log "+real.log) {
					t.Errorf("production says %q, %v", doubt, err)
				}
				real.kill()
				w.expectQuestion(RestoreOptions{}, 2)
				if _, err := w.check(""); !errors.As(err, new(*archive.SeveralError)) {
					t.Errorf("the check: %v", err)
				}
				w.expect(RestoreOptions{}, real.log, real, 40)
			})
		})
	}
}

// If a manual backup and an archive share a directory, a restore uses the one with more events.
func TestPlace_BackupAndArchive(t *testing.T) {
	inWorld(t, func(w *world, real *site) {
		real.append(9)
		must(t, real.backUp())
		real.append(30)
		w.pass(0)
		if c, err := w.check(""); err != nil || c.Restorable != 40 || len(c.Others) != 1 {
			t.Errorf("the check: %+v, %v", c, err)
		}
		w.expect(RestoreOptions{}, "", real, 40).kill()
		w.expect(RestoreOptions{}, archive.TopName, real, 10).kill()
		real.append(5)
		must(t, real.backUp())
		w.expect(RestoreOptions{}, "", real, 45).kill()
	})
	inWorld(t, func(w *world, real *site) {
		w.pass(0)
		if err := real.backUp(); !errors.Is(err, errArchive) {
			t.Errorf("a first backup into an archive: %v", err)
		}
	})
}

// An erasure in a restored test copy does not modify the archived files of production or of production's earlier log, and does
// not apply to their restores.
func TestPlace_ACopyErases(t *testing.T) {
	inWorld(t, func(w *world, old *site) {
		old.append(20)
		old.stop()
		real := w.expect(RestoreOptions{}, "", old, 21)
		real.append(1)
		w.pass(0)
		before := w.segments()
		copied := w.expect(RestoreOptions{}, "", real, 23)
		if left := copied.erase(5); !errors.Is(left, archive.ErrInUse) {
			t.Errorf("the copy says %v", left)
		}
		after := w.segments()
		if maps.DeleteFunc(after, func(path string, _ []byte) bool { return strings.Contains(path, copied.log) }); !reflect.DeepEqual(before, after) {
			t.Error("files of other logs were changed")
		}
		if s := w.expect(RestoreOptions{}, old.log, old, 21); s.machine.Erasures().Erased(5) {
			t.Error("the erasure of the copy counts")
		}
	})
}

// Erasures and token revocations made after a restore also apply when the original log is restored again. If the later log's
// archive directory is missing, that restore fails.
func TestPlace_LaterLogErasesAndRevokes(t *testing.T) {
	inWorld(t, func(w *world, old *site) {
		old.requireTokens()
		kept, here, there := old.createToken(), old.createToken(), old.createToken()
		old.append(19)
		moment, id := time.Now(), old.events()[9].ID
		old.revoke(here)
		old.stop()
		valid := func(s *site, want ...uint64) {
			t.Helper()
			if got := slices.DeleteFunc([]uint64{kept, here, there}, func(n uint64) bool { return !s.machine.Access().IsValid(n) }); !slices.Equal(got, want) {
				t.Errorf("tokens %v are valid, want %v", got, want)
			}
			s.append(1)
			s.kill()
			must(t, checkDir(s.fs, testData))
		}
		valid(w.expect(RestoreOptions{Time: moment}, "", old, 24), kept, there) // this restore reuses the segment files
		real := w.expect(RestoreOptions{}, "", old, 25)
		real.revoke(there)
		if left := real.erase(10); left != nil || len(w.having(id)) > 0 {
			t.Errorf("%q still have it: %v", w.having(id), left)
		}
		s := w.expect(RestoreOptions{Time: moment}, "", old, 24) // this restore rewrites the events
		if !s.machine.Erasures().Erased(10) {
			t.Error("the event is not erased")
		}
		valid(s, kept)
		real.kill()
		must(t, w.fs.RemoveAll(w.store.String(real.log)))
		if _, _, err := w.restore(RestoreOptions{}, ""); !errors.As(err, new(*UncoveredError)) {
			t.Errorf("without the later log: %v", err)
		}
	})
}

// Users who were added and revoked after the restore point stay revoked, unless they were readmitted or erased.
func TestPlace_LaterUsersStayRevoked(t *testing.T) {
	inWorld(t, func(w *world, old *site) {
		banned := func(s *site, want ...string) {
			t.Helper()
			got := slices.DeleteFunc([]string{"stays", "left", "back", "elsewhere", "erased"}, func(name string) bool {
				return s.machine.Access().RevokedUser("co:"+name) == nil
			})
			if users := s.machine.Access().Callers(); !slices.Equal(got, want) || len(users) != 0 {
				t.Errorf("%q are revoked, want %q; %d users are valid", got, want, len(users))
			}
			s.append(1)
			s.kill()
			must(t, checkDir(s.fs, testData))
		}
		old.requireTokens()
		old.append(20)
		moment, last := time.Now(), old.last()
		old.addUser("stays")
		old.revoke(old.addUser("left"))
		old.revoke(old.addUser("back"))
		old.addUser("back")
		old.stop()
		banned(w.expect(RestoreOptions{Time: moment}, "", old, last), "left") // this restore reuses the segment files
		real := w.expect(RestoreOptions{}, "", old, old.stored)
		real.revoke(real.addUser("elsewhere"))
		erased := real.addUser("erased")
		real.revoke(erased)
		must(t, errors.Join(real.erase(erased), real.erase(10)))
		banned(w.expect(RestoreOptions{Time: moment}, "", old, last), "left", "elsewhere") // this restore rewrites the events
	})
}

// A restore does not bring back the name of a revoked user that was erased, whichever log contains the erasure.
func TestPlace_ErasedUserNamesAreNotRestored(t *testing.T) {
	for name, erase := range map[string]func(w *world, old *site, moment time.Time, user uint64) (RestoreOptions, string){
		"in its own log": func(w *world, old *site, moment time.Time, user uint64) (RestoreOptions, string) {
			must(w.t, old.erase(user))
			old.stop()
			return RestoreOptions{Time: moment}, ""
		},
		"in a later log, before the earlier one's files are changed": func(w *world, old *site, moment time.Time, user uint64) (RestoreOptions, string) {
			old.stop()
			s := w.expect(RestoreOptions{}, "", old, old.stored)
			s.began = time.Time{}
			must(w.t, s.erase(user))
			s.stop()
			return RestoreOptions{Time: moment}, ""
		},
		"in the log that has taken over its ban": func(w *world, old *site, moment time.Time, _ uint64) (RestoreOptions, string) {
			old.stop()
			s, _, err := w.restore(RestoreOptions{Time: moment}, "")
			must(w.t, err)
			must(w.t, s.erase(s.machine.Access().User(subject("ann"))))
			s.stop()
			return RestoreOptions{}, s.log
		},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(w *world, old *site) {
				old.requireTokens()
				old.append(20)
				moment, user := time.Now(), old.addUser("ann")
				old.revoke(user)
				s, _, err := w.restore(erase(w, old, moment, user))
				must(t, err)
				for _, e := range s.events() {
					if strings.Contains(string(e.Data), "co:ann") {
						t.Errorf("position %d has the name: %s", e.Position, e.Data)
					}
				}
			})
		})
	}
}

// Two restores produce three successive logs. The second revokes a user, and the third erases that user but has not yet cleaned
// the second's files. A restore of the first log must not contain the name.
func TestPlace_UserErasedInThirdLogIsNotRestored(t *testing.T) {
	inWorld(t, func(w *world, old *site) {
		old.requireTokens()
		old.append(20)
		old.stop()
		second := w.expect(RestoreOptions{}, "", old, old.stored)
		ann := second.addUser("ann")
		second.revoke(ann)
		second.revoke(second.addUser("bob"))
		second.stop()
		third := w.expect(RestoreOptions{}, second.log, second, second.stored)
		third.began = time.Time{}
		must(t, third.erase(ann))
		third.stop()
		known := w.expect(RestoreOptions{}, old.log, old, old.stored).machine.Access()
		if known.RevokedUser("co:ann") != nil || known.RevokedUser("co:bob") == nil {
			t.Errorf("revoked are %q and %q, want only the second", known.RevokedUser("co:ann"), known.RevokedUser("co:bob"))
		}
	})
}

// If the end of an archive is lost, a full restore fails and the check reports the last restorable position.
func TestPlace_LostEnd(t *testing.T) {
	for name, harm := range map[string]func(w *world, dir string){
		"the last segment is cut": func(w *world, dir string) {
			must(w.t, errors.Join(w.fs.RemoveAll(dir+"/recent"), w.fs.Remove(dir+"/heartbeat")))
			w.cut(slices.Max(slices.Collect(maps.Keys(w.segments()))))
		},
		"the heartbeat has more": func(w *world, dir string) { must(w.t, w.fs.RemoveAll(dir+"/recent")) },
		"the tree head has more": func(w *world, dir string) {
			must(w.t, errors.Join(w.fs.RemoveAll(dir+"/recent"), w.fs.Remove(dir+"/heartbeat")))
			must(w.t, writeFile(w.fs, dir+"/"+archive.HeadFile, []byte("cairn/"+testLogID+"\n31\nroot\n\nsignature\n")))
		},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(w *world, real *site) {
				real.append(30)
				real.stop()
				harm(w, w.store.String(real.log))
				c, err := w.check("")
				if err != nil || len(c.Findings) != 1 || c.Restorable == 0 || c.Restorable >= 31 {
					t.Fatalf("the check: %+v, %v", c, err)
				}
				if cut := strings.HasSuffix(name, "is cut"); (c.Files() != nil) != cut {
					t.Errorf("the damaged files are %q", c.Files())
				}
				_, _, err = w.restore(RestoreOptions{}, "")
				if damaged, ok := errors.AsType[*DamagedError](err); !ok || damaged.Position != c.Restorable {
					t.Errorf("got %v, and the check %+v", err, c)
				}
				w.expect(RestoreOptions{Position: c.Restorable}, "", real, c.Restorable)
			})
		})
	}
}

// Interrupted downloads are retried. A persistent failure at any stage of a restore is not reported as corruption.
func TestPlace_BrokenDownloads(t *testing.T) {
	inWorld(t, func(w *world, real *site) {
		real.append(20)
		must(t, real.erase(3))
		o := RestoreOptions{Position: 15} // forces the events to be rewritten
		w.store.fails = func(call int64) bool { return call%20 < 2 }
		w.expect(o, "", real, 15).kill()
		for from := int64(1); ; from += 2 {
			w.store.calls.Store(0)
			w.store.fails = func(call int64) bool { return call >= from }
			_, r, err := w.restore(o, "")
			if err == nil && len(r.Damaged) == 0 {
				break
			}
			if !errors.Is(err, io.ErrUnexpectedEOF) || errors.As(err, new(*DamagedError)) {
				t.Fatalf("from request %d on: %+v, %v", from, r, err)
			}
		}
	})
}

// A restore reports when the archive may end before the requested point. A heartbeat file in the archive proves that an idle log
// was complete at that time.
func TestPlace_EndsEarly(t *testing.T) {
	inWorld(t, func(w *world, old *site) {
		old.append(5)
		quiet := time.Now().Add(beatEvery / 2)
		time.Sleep(beatEvery)
		old.upload()
		beat := event.FormatTime(time.Now().UnixNano())
		old.append(5)
		late, behind := time.Now(), old.archiver
		old.kill()
		says := func(o RestoreOptions, early bool, until string) {
			t.Helper()
			s, r, err := w.restore(o, "")
			if err != nil || r.Position != 6 || r.EndsEarly != early || r.CompleteUntil != until {
				t.Fatalf("as of %s, position %d: %+v, %v", o.Time, o.Position, r, err)
			}
			s.kill()
		}
		says(RestoreOptions{}, false, beat)
		says(RestoreOptions{Time: quiet}, false, "")
		says(RestoreOptions{Time: late}, true, beat)
		says(RestoreOptions{Time: time.Date(9999, 1, 1, 0, 0, 0, 0, time.UTC)}, true, beat)
		says(RestoreOptions{Position: 6}, false, "")
		says(RestoreOptions{Position: 6, Time: late}, false, "")
		says(RestoreOptions{Position: 7}, true, beat)

		// A node without a quorum cannot know what the others have acknowledged. Its heartbeat therefore does not prove that the
		// archive has all events, and the restore must still report that some may be missing.
		must(t, behind.Beat(t.Context(), beatEvery, time.Time{}, time.Time{}))
		says(RestoreOptions{Time: late}, true, beat)

		// Events that a restored cluster appends later do not prove that the old cluster archived all of its own.
		next := w.expect(RestoreOptions{}, "", old, 6)
		next.append(1)
		next.stop()
		says(RestoreOptions{Time: quiet}, false, "")
		says(RestoreOptions{Time: late}, true, beat)
	})
}

// A restored log starts with segments inherited from the original log, followed by the event that records the restore. Here an
// inherited segment is corrupt, so a restore cannot read as far as that event. It must fail and suggest an earlier position, and a
// restore to that position must succeed. A check must report only the corrupt file.
func TestPlace_InheritedDamage(t *testing.T) {
	inWorld(t, func(w *world, old *site) {
		old.append(30)
		old.stop()
		next := w.expect(RestoreOptions{}, "", old, 31)
		next.append(2)
		next.upload()
		_, err := next.archiver.StoreOld(w.t.Context(), time.Now().Add(time.Hour))
		must(t, err)
		next.stop()
		dir := w.store.String(next.log)
		names, err := w.fs.List(dir + "/log")
		must(t, err)
		cut := dir + "/log/" + slices.Max(names)
		w.cut(cut)
		for _, lost := range []string{"nothing", "recent"} {
			must(t, w.fs.RemoveAll(dir+"/"+lost))
			_, _, err = w.restore(RestoreOptions{}, "")
			damaged, ok := errors.AsType[*DamagedError](err)
			if !ok || damaged.Position == 0 {
				t.Fatal(err)
			}
			s := w.expect(RestoreOptions{Position: damaged.Position}, damaged.Name, next, damaged.Position)
			want := []event.Ancestor{{Log: old.log, Position: damaged.Position}, {Log: next.log, Position: damaged.Position}}
			if got := s.machine.Ancestors(); !slices.Equal(got, want) {
				t.Errorf("it continues %v, want %v", got, want)
			}
			s.kill()
			if c, err := w.check(""); err != nil || len(c.Findings) != 1 || !slices.Equal(c.Files(), []string{cut}) || c.Restorable != damaged.Position {
				t.Errorf("the check: %+v, %v", c, err)
			}
		}
	})
}

// A restored log's archive refers to segments in the original log's directory. Corruption in such a segment is reported with its
// actual path.
func TestPlace_BorrowedDamage(t *testing.T) {
	inWorld(t, func(w *world, old *site) {
		old.append(100)
		old.stop()
		next := w.expect(RestoreOptions{}, "", old, 101)
		next.append(2)
		next.stop()
		dir := w.store.String(old.log) + "/log/"
		names, err := w.fs.List(dir)
		must(t, err)
		slices.Sort(names)
		if _, err := w.fs.Stat(w.store.String(next.log) + "/log/" + names[1]); err == nil {
			t.Fatalf("%s is not borrowed", names[1])
		}
		file := dir + names[1]
		intact := readFile(t, w.fs, file)
		for how, spoil := range map[string]func(){"flipped": func() { flip(t, w.fs, file, len(intact)/2) }, "cut": func() { w.cut(file) }} {
			must(t, writeFile(w.fs, file, intact))
			spoil()
			if c, err := w.check(""); err != nil || c.Log != next.log || !slices.Equal(c.Files(), []string{file}) {
				t.Errorf("%s: the check: %+v, %v", how, c, err)
			}
			if _, _, err := w.restore(RestoreOptions{}, ""); err == nil || !strings.Contains(err.Error(), file) || strings.Contains(err.Error(), "instead") {
				t.Errorf("%s: the restore: %v", how, err)
			}
		}
	})
}

// A check reports a misnamed copy of a segment, and a restore still returns all events.
func TestPlace_StraySegment(t *testing.T) {
	inWorld(t, func(w *world, s *site) {
		s.append(100)
		s.stop()
		dir := w.store.String(s.log) + "/log/"
		stray := dir + eventlog.SegmentName(2)
		must(t, writeFile(w.fs, stray, readFile(t, w.fs, dir+eventlog.SegmentName(1))))
		if c, err := w.check(""); err != nil || !slices.Equal(c.Files(), []string{stray}) || c.Restorable != 101 {
			t.Errorf("the check: %+v, %v", c, err)
		}
		w.expect(RestoreOptions{}, "", s, 101)
	})
}

// A manual backup in a directory named after its log is not mistaken for an archive from a later release.
func TestPlace_BackupNamedAfterALog(t *testing.T) {
	inWorld(t, func(w *world, s *site) {
		s.append(5)
		s.stop()
		must(t, w.fs.MkdirAll(w.store.String(otherLog), 0o700))
		must(t, (&Manifest{Format: packedFormat, Log: otherLog, Position: 1}).write(w.fs, w.store.String(otherLog)))
		w.expect(RestoreOptions{}, "", s, 6)
	})
}

// A manual backup records earlier restores only as events. If those events are lost, the events before them can still be
// restored.
func TestRestore_HistoryLost(t *testing.T) {
	inWorld(t, func(w *world, old *site) {
		old.append(30)
		old.stop()
		next := w.expect(RestoreOptions{}, "", old, 31)
		_, err := runBackup(w.fs, next.source)
		must(t, err)
		must(t, w.fs.Remove(testDir+"/log/"+eventlog.SegmentName(32)))
		o := testOptions(vfs.NewMem(), testData, RestoreOptions{FromFS: eventlog.Unpacked(w.fs), From: testDir})
		_, err = Restore(w.t.Context(), o)
		damaged, ok := errors.AsType[*DamagedError](err)
		if !ok {
			t.Fatal(err)
		}
		o.Position = damaged.Position
		if r, err := Restore(w.t.Context(), o); err != nil || r.Position != 31 || !r.HistoryLost {
			t.Fatalf("%+v, %v", r, err)
		}
		must(t, checkDir(o.FS, testData))
		if c, err := check(w.fs, testDir); err != nil || len(c.Findings) != 1 || c.Files() != nil || c.Restorable != 31 {
			t.Errorf("the check: %+v, %v", c, err)
		}
	})
}
