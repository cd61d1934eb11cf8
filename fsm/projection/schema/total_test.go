package schema

import (
	"fmt"
	"runtime"
	"strings"
	"testing"
)

func registration(t *testing.T, typ, source string) *Registration {
	t.Helper()
	r, err := Parse(typ, 1, []byte(`{"schema":`+source+`}`))
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// many returns a schema with n subschemas.
func many(n int) string {
	return `{"allOf":[` + strings.TrimSuffix(strings.Repeat(`{},`, n), ",") + `]}`
}

func TestRegistry_SizeLimit(t *testing.T) {
	g := Empty()
	for source, fits := range map[string]bool{
		many(maxParts - 1): true,
		many(maxParts):     false,
		`{"enum":[` + strings.Repeat(`{"a":true},`, maxParts/2) + `1]}`: true, // enum values are not subschemas
	} {
		if err := g.CheckTotal(registration(t, "T", source)); (err == nil) != fits {
			t.Errorf("%d bytes: %v", len(source), err)
		}
	}
	large := registration(t, "T", many(maxParts)) // registered before the limit existed
	with, err := g.Restore(large)
	if err != nil || with.CheckTotal(large) != nil {
		t.Errorf("what is there is refused: %v, %v", err, with.CheckTotal(large))
	}
	long := `{"description":"` + strings.Repeat("x", MaxSchema-100) + `"}`
	for i := range maxTotal / (MaxSchema - 50) {
		var err error
		r := registration(t, fmt.Sprintf("T%d", i), long)
		if err = g.CheckTotal(r); err == nil {
			g, err = g.Restore(r)
		}
		if err != nil {
			t.Fatalf("number %d: %v", i, err)
		}
	}
	if err := g.CheckTotal(registration(t, "T", long)); err != nil {
		t.Error(err)
	}
	for i := range 20 {
		g, _ = g.Restore(registration(t, fmt.Sprintf("More%d", i), long))
	}
	if g.CheckTotal(registration(t, "T", long)) == nil {
		t.Error("there is no end")
	}
}

// Compiled schemas use bounded memory, and evicted ones remain usable.
func TestRegistry_BoundedCache(t *testing.T) {
	const most, each = 16 << 20, 2000 * partMemory
	g := Empty()
	g.cache.most = most
	types := 2 * most / each
	for i := range types {
		var err error
		if g, err = g.Restore(registration(t, fmt.Sprintf("T%d", i), strings.Replace(many(2000), "{}", `{"type":"integer"}`, 1))); err != nil {
			t.Fatal(err)
		}
	}
	before := memory()
	for i := range types {
		typ := fmt.Sprintf("T%d", i)
		if err := g.Validate(typ, 0, []byte(`1`)); err != nil {
			t.Fatal(err)
		}
		if g.Validate(typ, 0, []byte(`"x"`)) == nil {
			t.Errorf("%s takes a text", typ)
		}
		if g.Validate("T0", 0, []byte(`"x"`)) == nil {
			t.Error("T0 takes a text")
		}
	}
	if g.types["T0"].steps[0].document.made.Load() == nil {
		t.Error("what is used all the time was put aside")
	}
	if took := memory() - before; took > most*5/4 {
		t.Errorf("%d schemas take %d MiB", types, took>>20)
	}
	if g.cache.size > most+each {
		t.Errorf("the cache has %d bytes", g.cache.size)
	}
}

func memory() int64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}
