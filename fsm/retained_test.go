package fsm_test

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/event"
	"cairn/feature/removal"
	"cairn/feature/rows"
	"cairn/fsm/fold"
	. "cairn/fsm/fsmtest"
)

// The scripts in projection/testdata/retained are worked cases for projection/retained.go. Each follows one event, of type Paid,
// through its deletion. A command continues on indented lines, and "=>" begins its expected output.
//
//	schema TYPE BODY       registers and activates the next version of a schema
//	define NAME BODY       defines and activates a projection, which keeps the deleted events of its predecessor
//	append DATA            appends the event
//	delete                 deletes its stream and permits the wipe; shows the forms of the extract, or "waits"
//	receives NAME          shows the type and the data with which a projection now applies the event
func TestRetained_Scripts(t *testing.T) {
	paths, err := filepath.Glob("projection/testdata/retained/*.txt")
	if err != nil || len(paths) == 0 {
		t.Fatalf("found no scripts: %v", err)
	}
	for _, path := range paths {
		t.Run(filepath.Base(path), func(t *testing.T) {
			text, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			s := retainedScript{t: t, m: OpenMachine(t, vfs.NewMem(), nil), l: NewLedger(t)}
			defer s.m.Close()
			Outcomes(t, s.m, s.l.Logs)
			for line := range strings.Lines(strings.ReplaceAll(string(text), "\n  ", " ")) {
				if line == "\n" || strings.HasPrefix(line, "#") {
					continue
				}
				command, want, _ := strings.Cut(strings.Join(strings.Fields(line), " "), " => ")
				if got := s.run(command); got != want {
					t.Errorf("%s\n got: %s\nwant: %s", command, got, want)
				}
			}
		})
	}
}

type retainedScript struct {
	t        *testing.T
	m        *Node
	l        *Ledger
	position uint64 // of the event
}

func (s *retainedScript) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *retainedScript) commit(c event.Command) uint64 {
	s.t.Helper()
	o := Decided(s.t, s.m, s.l.Add(c))
	if !o.OK() {
		s.t.Fatalf("a command was rejected: %+v", o)
	}
	return o.First
}

func (s *retainedScript) run(command string) string {
	verb, arguments, _ := strings.Cut(command, " ")
	name, body, _ := strings.Cut(arguments, " ")
	switch verb {
	case "schema":
		PutSchema(s.t, s.l, s.m, name, s.m.Catalog().Types().Newest(name)+1, body)
	case "define":
		defined, err := rows.Definition(s.m.Machine, name, []byte(body))
		s.must(err)
		defined.KeepsDeleted = s.m.Catalog().Newest(name) != nil // even if a node would ask for consent to drop them
		s.commit(SystemCommand(s.t, event.StreamProjections, event.TypeProjectionDefined, defined))
		s.commit(Enforced(s.t, s.m, name))
	case "append":
		a := One("order-1", "Paid", func(e *event.Event) { e.Data = []byte(arguments) })
		_, err := s.m.Check(&a) // sets the schema version
		s.must(err)
		s.position = s.commit(Appended(a))
	case "delete":
		return s.delete()
	case "receives":
		return s.received(name)
	default:
		s.t.Fatalf("unknown command %q", command)
	}
	return ""
}

func (s *retainedScript) delete() string {
	Deleted(s.t, s.l, s.m, removal.DeleteTarget{Stream: "order-1"})
	deletion := s.m.Position()
	if !PermitDeletionWipes(s.t, s.l, s.m, func() {}) {
		return "waits"
	}
	next, err := s.m.RawLog().Read(deletion + 1)
	s.must(err)
	if !event.IsExtraction(&next) {
		return "no extract"
	}
	all, err := event.DecodeExtraction(&next)
	s.must(err)
	var forms []string
	for _, form := range append(all[:1:1], all[0].OtherForms...) {
		text := fmt.Sprintf("v%d %s", form.Schema, orNothing(form.Data))
		if len(form.AbsentData) > 0 {
			text += " without " + strings.Join(form.AbsentData, ", ")
		}
		forms = append(forms, text)
	}
	return strings.Join(forms, " and ")
}

func (s *retainedScript) received(name string) string {
	g := s.m.Catalog().Newest(name)
	stored, err := s.m.RawLog().ReadStored(s.position)
	s.must(err)
	resolver := fold.Resolver{Extracts: s.m.RawIndex()}
	resolver.Deletions = s.m.Deletions()
	e, err := resolver.Resolve(g, &stored)
	s.must(err)
	if e == nil {
		return "skipped"
	}
	if e, err = s.m.Catalog().Upcast(g, e); err != nil {
		return "insufficient"
	}
	return e.Type + " " + orNothing(e.Data)
}

func orNothing(data json.RawMessage) string {
	if len(data) == 0 {
		return "nothing"
	}
	return string(data)
}
