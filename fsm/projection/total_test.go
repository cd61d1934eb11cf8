package projection

import (
	"fmt"
	"strings"
	"testing"

	"cairn/event"
	"cairn/fsm/projection/expr"
)

// The total size of all definitions is limited, but definitions that are already stored are exempt.
func TestCatalog_TotalSizeLimit(t *testing.T) {
	c := NewCatalog()
	defined := func(i int) *event.ProjectionDefined {
		body := fmt.Sprintf(`{"when":{"T":"state"},"init":{"text":"%s"}}`, strings.Repeat("x", MaxDefinition-1000))
		return &event.ProjectionDefined{Name: fmt.Sprintf("p%d", i), Engine: expr.Newest, Definition: []byte(body)}
	}
	parse := func(i int) *Definition {
		d, err := ParseDefinition(defined(i).Name, defined(i).Definition)
		if err != nil {
			t.Fatal(err)
		}
		return d
	}
	n := 0
	for ; c.CheckTotal(parse(n)) == nil; n++ {
		next, err := c.define(defined(n), uint64(n+1), true /* compiles */)
		if err != nil {
			t.Fatal(err)
		}
		c = next
	}
	if n != maxDefinitions/(MaxDefinition-1000) {
		t.Errorf("there was room for %d", n)
	}
	c, err := c.define(defined(n), uint64(n+1), true /* compiles */) // an existing log may exceed the limit
	if err != nil {
		t.Fatal(err)
	}
	if err := c.CheckTotal(parse(0)); err != nil {
		t.Errorf("the same again: %v", err)
	}
}
