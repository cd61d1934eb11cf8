// Package namecheck finds likely mistakes in the names that definitions use, without reading any event: event fields that
// no schema declares, state fields that nothing writes, near misses of event types, and conversions that lose a field.
//
// It reports nothing where a name is computed, a schema does not list its properties, or an expression is invalid, so a
// definition without findings may still be wrong. The CLI and the dry runs of the API call it. The state machine must not,
// because findings may change between releases. Its functions are safe for concurrent use.
package namecheck

import (
	"fmt"
	"math"

	"cairn/fsm/projection"
	"cairn/fsm/projection/schema"
)

// maxWarnings keeps a response small, however large the definition is.
const maxWarnings = 20

// Definitions are checked together. Each Source is copied to the findings.
type Definitions struct {
	Types       *schema.Registry
	Stored      []string // event types that are known to have events
	Schemas     []Schema // the versions in Types whose conversions are checked
	Projections []Projection
	Listeners   []TypeList // of consumer groups and workflows
}

// Schema is one schema version.
type Schema struct {
	Source string
	*schema.Registration
}

// Projection is a parsed projection definition.
type Projection struct {
	Source string
	*projection.Definition
}

// TypeList holds the event types that one place in a definition names.
type TypeList struct {
	Source, Place string
	Types         []string
}

// Finding is a likely mistake.
type Finding struct {
	// ID identifies the mistake independently of files and formatting. Authors list it to mark the finding as intended, so its
	// format must not change.
	ID      string
	Source  string
	Message string // begins with the place in the definition
}

// checker holds the state of one call of Check.
type checker struct {
	Definitions
	declared  map[schema.Version]shape // cache of shapeOf
	typeLists []TypeList
	findings  []Finding
	limit     int             // of findings
	reported  map[string]bool // by Finding.ID
}

// Check returns the findings in a deterministic order, with each ID once.
func Check(d Definitions) []Finding { return check(d, math.MaxInt) }

func check(d Definitions, limit int) []Finding {
	c := &checker{Definitions: d, limit: limit, declared: map[schema.Version]shape{}, reported: map[string]bool{}}
	for _, s := range d.Schemas {
		c.checkConversions(s)
	}
	for _, p := range d.Projections {
		c.checkProjection(p)
	}
	c.typeLists = append(c.typeLists, d.Listeners...)
	c.checkTypes()
	return c.findings
}

// Warnings returns the messages of the findings for a projection that belongs to no folder. It omits the fields of indexes,
// which a dry run compares with actual rows.
func Warnings(d projection.Definition, types *schema.Registry, stored []string) (warnings []string) {
	d.Indexes = nil
	for _, f := range check(Definitions{Types: types, Stored: stored, Projections: []Projection{{Definition: &d}}}, maxWarnings) {
		warnings = append(warnings, f.Message)
	}
	return warnings
}

// isNew reports whether reportf would add a finding.
func (c *checker) isNew(id string) bool { return !c.reported[id] && len(c.findings) < c.limit }

func (c *checker) reportf(id, source, format string, args ...any) {
	if c.isNew(id) {
		c.reported[id] = true
		c.findings = append(c.findings, Finding{ID: id, Source: source, Message: fmt.Sprintf(format, args...)})
	}
}
