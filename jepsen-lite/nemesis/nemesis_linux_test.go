package nemesis

import (
	"context"
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"cairn/client"
	"cairn/jepsen-lite/damage"
	"cairn/jepsen-lite/lab"
)

// The fault kinds in the help match those that are implemented.
func TestStrikes(t *testing.T) {
	all := strikes()
	for _, name := range All() {
		if all[name] == nil {
			t.Errorf("%s can't strike", name)
		}
	}
	if len(all) != len(All()) {
		t.Errorf("%d kinds strike, %d are named", len(all), len(All()))
	}
	if slices.Contains(All(), "") {
		t.Error("a kind without a name")
	}
}

func TestShow(t *testing.T) {
	if got := show(map[string]int64{"files lost": 2, "bytes lost": 7}); got != "7 bytes lost, 2 files lost" {
		t.Errorf("shows %q", got)
	}
	if got := show(nil); got != "" {
		t.Errorf("shows %q of nothing", got)
	}
}

// A node that has just started may miss some requests. The run fails only if it never responds.
func TestAwaitInstall(t *testing.T) {
	const late = -1
	for name, tt := range map[string]struct {
		answers []int64 // the node's successive responses; the last one repeats
		want    int64
		find    bool
	}{
		"at once":                   {[]int64{2}, 2, false},
		"counted a little later":    {[]int64{0, 0, 1}, 1, false},
		"too busy at first":         {[]int64{late, late, 1}, 1, false},
		"none":                      {[]int64{0}, 0, false},
		"none, and busy at the end": {[]int64{0, late}, 0, false},
		"no answer at all":          {[]int64{late}, 0, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			asked := 0
			w := &World{Patience: context.WithTimeout, Count: func(context.Context, *lab.Node) (map[string]int64, error) {
				installs := tt.answers[min(asked, len(tt.answers)-1)]
				if asked++; installs == late {
					time.Sleep(time.Second)
					return nil, context.DeadlineExceeded
				}
				return map[string]int64{"installs": installs}, nil
			}}
			got, err := w.awaitInstall(t.Context(), new(lab.Node))
			if _, find := errors.AsType[*Find](err); got != tt.want || find != tt.find || !find && err != nil {
				t.Errorf("%s: %d installs, %v", name, got, err)
			}
		})
	}
}

// A fault is skipped while a related one, such as another network fault, is active. The test has no nodes, so an attempt to
// inject it would fail.
func TestStrike_OneOfAFamily(t *testing.T) {
	for _, pair := range [][2]string{{"install", "install"}, {"partition", "slow"}, {"slow", "usurp"}} {
		w := &World{active: map[string]bool{family(pair[0]): true}}
		if s, err := w.strike(t.Context(), pair[1]); s != nil || err != nil || family(pair[0]) == "" {
			t.Errorf("%s beside %s: %v, %v", pair[1], pair[0], s, err)
		}
	}
}

// runs is a fake node that writes to its directory until it is killed.
type runs struct {
	data   string
	killed error
	intact bool // the directory existed when it was killed
}

func (r *runs) Command() lab.Command { return lab.Command{Data: r.data} }

func (r *runs) Kill() error {
	_, err := os.Stat(filepath.Join(r.data, "file"))
	r.intact = err == nil
	return r.killed
}

// A directory is deleted only when no node writes into it any more.
func TestEmpty_EndsTheNodeFirst(t *testing.T) {
	for _, killed := range []error{nil, errors.New("it is still there")} {
		n := &runs{data: filepath.Join(t.TempDir(), "n1"), killed: killed}
		if err := errors.Join(os.Mkdir(n.data, 0o755), os.WriteFile(filepath.Join(n.data, "file"), nil, 0o644)); err != nil {
			t.Fatal(err)
		}
		err := empty(n)
		_, left := os.Stat(n.data)
		if !errors.Is(err, killed) || !n.intact || os.IsNotExist(left) != (killed == nil) {
			t.Errorf("killed with %v: %v, the folder was intact: %t, and is now: %v", killed, err, n.intact, left)
		}
	}
}

func TestView_Strange(t *testing.T) {
	type member = client.Member
	node := func(id, at, role string, alive bool) member {
		return member{ID: id, Server: id, HTTP: at, Role: role, Alive: alive}
	}
	urls := []string{"a", "b"}
	for name, tt := range map[string]struct {
		members []member
		fine    bool
	}{
		"as it should be":      {[]member{node("1", "a", "leader", true), node("2", "b", "voter", true)}, true},
		"a spare beside":       {[]member{node("1", "a", "leader", true), node("2", "b", "voter", true), node("3", "c", "non-voter", true)}, true},
		"an old disk's server": {[]member{node("1", "a", "leader", true), node("2", "b", "non-voter", false), node("3", "b", "voter", true)}, true},
		"one is missing":       {[]member{node("1", "a", "leader", true)}, false},
		"one is dead":          {[]member{node("1", "a", "leader", true), node("2", "b", "voter", false)}, false},
		"one has no vote":      {[]member{node("1", "a", "leader", true), node("2", "b", "non-voter", true)}, false},
		"a stranger votes":     {[]member{node("1", "a", "leader", true), node("2", "b", "voter", true), node("3", "c", "voter", true)}, false},
		"an old disk votes":    {[]member{node("1", "a", "leader", true), node("2", "b", "voter", false), node("3", "b", "voter", true)}, false},
	} {
		if err := strange(tt.members, urls); (err == nil) != tt.fine {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// Any file may be rolled back, except for the watermark of a Raft store that is damaged too.
func TestDrawDamage(t *testing.T) {
	const mark = "n1/raft/ACKNOWLEDGED"
	rng := rand.New(rand.NewPCG(1, 1))
	for other, want := range map[string]bool{"n1/raft/wal/1.wal": false, "n1/raft/stable.db": false, "n2/raft/wal/1.wal": true, "n1/raft/keys.json": true} {
		paths, rolledBack := []string{mark, other}, map[string]bool{}
		for _, path := range slices.Repeat(paths, 100) {
			rolledBack[path] = rolledBack[path] || drawDamage(path, paths, rng) == damage.Rollback
		}
		if rolledBack[mark] != want || !rolledBack[other] {
			t.Errorf("rolled back: %v", rolledBack)
		}
	}
}
