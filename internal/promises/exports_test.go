package promises

import (
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
)

// TestClients compares what the clients for Python and TypeScript export. Each line is something that
// programs use:
//
//	Event.position                        a member
//	Appended.version?                     a member that may be missing
//	Cairn.append(stream, events, key?)    a call; what has a ? may be left out
//	Cairn.decide(streams?, *, begin)      what follows the * is passed by name
//	CheckpointStore(*, load, save)        an object that programs make, with its members
func TestClients(t *testing.T) {
	onlyAdded(t, "python.txt", python(t), func(now, then string) bool { return keeps(now, then, true) })
	onlyAdded(t, "typescript.txt", typescript(t), func(now, then string) bool {
		// The JSON type Failure was never importable, so reusing its name for an error class is compatible. Only the class has
		// methods.
		if strings.HasPrefix(then, "Failure.") && !strings.Contains(then, "(") {
			then = "api." + then
		}
		return keeps(now, then, false)
	})
}

func TestKeeps(t *testing.T) {
	for _, c := range []struct {
		then, now   string
		named, keep bool
	}{
		{"A.b", "A.b", true, true},
		{"A.b", "A.b?", true, false},
		{"A.b?", "A.b", true, true},
		{"f()", "f(a?, *, b?)", true, true},
		{"f()", "f(a)", true, false},
		{"f()", "f(*, a)", true, false},
		{"f(a)", "f()", true, false},
		{"f(a)", "f(a?)", true, true},
		{"f(a?)", "f(a)", true, false},
		{"f(a)", "f(b)", true, false},
		{"f(a)", "f(b)", false, true},
		{"f(a, b?)", "f(b?, a?)", true, false},
		{"f(a, b?)", "f(a, c?, b?)", true, false},
		{"f(a, b?)", "f(a, *, b?)", true, false},
		{"f(a, *, b?)", "f(a, b?)", true, true},
		{"f(*, a, b?)", "f(*, b?, c?, a)", true, true},
		{"f(*, a, b?)", "f(*, b, a)", true, false},
		{"f(*, a, b?)", "f(*, a)", true, false},
	} {
		if keeps(c.now, c.then, c.named) != c.keep {
			t.Errorf("%s, then %s: want %v", c.then, c.now, c.keep)
		}
	}
}

// keeps reports whether calls written for the old signature (then) also work with the new one (now). If named is set, any
// argument may be passed by name.
func keeps(now, then string, named bool) bool {
	if now == then || now+"?" == then {
		return true
	}
	what, list, ok := strings.Cut(then, "(")
	whatNow, listNow, okNow := strings.Cut(now, "(")
	if !ok || !okNow || what != whatNow {
		return false
	}
	before, after := parameters(list), parameters(listNow)
	for i, p := range before {
		j := i
		if p.byName {
			j = slices.IndexFunc(after, func(q parameter) bool { return q.name == p.name })
		}
		if j < 0 || j >= len(after) || !p.byName && after[j].byName || named && after[j].name != p.name {
			return false
		}
		if p.optional && !after[j].optional {
			return false
		}
		after[j].optional = true // existing callers satisfy this parameter
	}
	return !slices.ContainsFunc(after, func(q parameter) bool { return !q.optional })
}

type parameter struct {
	name             string
	optional, byName bool
}

func parameters(list string) (all []parameter) {
	byName := false
	for name := range strings.SplitSeq(strings.TrimSuffix(list, ")"), ", ") {
		if name == "*" {
			byName = true
		} else if name != "" {
			name, optional := strings.CutSuffix(name, "?")
			all = append(all, parameter{name, optional, byName})
		}
	}
	return all
}

func python(t *testing.T) []string {
	t.Helper()
	command := exec.Command("python3", "exports.py")
	command.Env = append(os.Environ(), "PYTHONPATH=../../clients/python", "PYTHONDONTWRITEBYTECODE=1")
	out, err := command.Output()
	if err != nil {
		t.Fatalf("python3 exports.py: %v\n%s", err, err.(*exec.ExitError).Stderr)
	}
	return strings.Split(strings.TrimSpace(string(out)), "\n")
}
