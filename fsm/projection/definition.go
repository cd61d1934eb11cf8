package projection

import (
	"cmp"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strconv"
	"strings"

	"cairn/event"
	"cairn/fsm/projection/expr"
	"cairn/fsm/projection/schema"
)

// Limits of definitions and rows. Lengths are in bytes.
const (
	MaxDefinition = 64 << 10
	MaxState      = 64 << 10 // size of a row's canonical JSON
	MaxKey        = 512
	maxMatch      = 256 // entries in each list of a Match
	maxGuards     = 64  // guards per event type
	maxRules      = 256 // expressions per definition, including the key
	maxPatterns   = 4 * expr.MaxPatterns
	maxMessage    = 512
)

// Definition specifies a projection (read model): which events it selects and how they update its rows. ParseDefinition
// fills in the defaults. The fields must stay sorted by JSON name, because their order determines the canonical
// encoding that is stored in the log.
type Definition struct {
	Edition uint32              `json:"edition,omitzero"` // see edition.go; 0 = none
	Ends    map[string]string   `json:"ends,omitzero"`    // CEL condition that deletes the row, by event type; "*" is the fallback
	Guards  map[string][]Guard  `json:"guards"`           // invariants by event type; those of "*" apply to all types and run last
	Indexes map[string][]string `json:"indexes,omitzero"` // fields of each secondary index, by its name
	Init    jsontext.Value      `json:"init"`             // initial state of a row, as a canonical JSON object
	Key     string              `json:"key"`              // CEL expression for the row key
	Match   Match               `json:"match"`
	Name    string              `json:"name"`
	Parts   map[string]string   `json:"parts,omitzero"`   // CEL list that splits an event across rows, by event type; defaults to [event.data]
	Readers map[string][]uint32 `json:"readers,omitzero"` // further schema versions whose clients may decide on the rows, by event type
	Schemas map[string]uint32   `json:"schemas,omitzero"` // schema version that the rules were written for, by event type; see pins.go
	When    map[string]string   `json:"when"`             // CEL merge patch for the row, by event type; "*" is the fallback
}

// Guard is a rule that must be true for an event to be accepted.
type Guard struct {
	Message string `json:"message,omitzero"` // shown to users when the rule is false
	Rule    string `json:"rule"`             // boolean CEL expression
}

// Error is the reason why a definition is refused.
type Error = schema.Error

func wrong(path, format string, args ...any) error {
	return &Error{Path: path, Message: fmt.Sprintf(format, args...)}
}

// ParseDefinition reads a definition and fills in defaults. Unknown members are errors. The name in
// the definition may be missing, and must equal name otherwise. Expressions are checked by Compile,
// not here. The error is an *Error.
func ParseDefinition(name string, b []byte) (*Definition, error) {
	if len(b) > MaxDefinition {
		return nil, wrong("definition", "has %d bytes, the limit is %d", len(b), MaxDefinition)
	}
	if err := event.CheckName(name); err != nil {
		return nil, DefinitionError("", err)
	}
	d := &Definition{Name: name}
	if err := event.DecodeObject(b, d.member); err != nil {
		return nil, DefinitionError("", err)
	}
	if err := d.normalize(name); err != nil {
		return nil, err
	}
	if size := len(d.Canonical()); size > MaxDefinition { // numbers and texts may be longer in canonical form
		return nil, wrong("definition", "has %d bytes in canonical form, the limit is %d", size, MaxDefinition)
	}
	return d, nil
}

// ValidName reports whether a name can be used in a path, a file name and a flag.
func ValidName(s string) bool { return event.CheckName(s) == nil }

func (d *Definition) member(name string, dec *event.Decoder) error {
	switch name {
	case "name":
		return dec.Text(&d.Name)
	case "edition":
		return dec.Uint32(&d.Edition)
	case "match":
		return object(dec, d.Match.member)
	case "key":
		return dec.Text(&d.Key)
	case "init":
		return dec.Object((*[]byte)(&d.Init))
	case "when":
		return byType(dec, &d.When)
	case "ends":
		return byType(dec, &d.Ends)
	case "parts":
		return byType(dec, &d.Parts)
	case "indexes":
		return d.decodeIndexes(dec)
	case "schemas":
		return d.decodeSchemas(dec)
	case "readers":
		return d.decodeReaders(dec)
	case "guards":
		d.Guards = map[string][]Guard{}
		return object(dec, func(typ string, dec *event.Decoder) error {
			d.Guards[typ] = []Guard{}
			return dec.Array("must be an array of guards", func() error {
				var g Guard
				err := object(dec, g.member)
				d.Guards[typ] = append(d.Guards[typ], g)
				return err
			})
		})
	}
	return event.ErrUnknownMember
}

// object reads an object from dec and calls member for each of its members.
func object(dec *event.Decoder, member func(string, *event.Decoder) error) error {
	var b []byte
	if err := dec.Object(&b); err != nil {
		return err
	}
	return event.DecodeObject(b, member)
}

// byType decodes a JSON object that maps event types to expressions. The expressions true and false may be JSON
// booleans.
func byType(dec *event.Decoder, to *map[string]string) error {
	*to = map[string]string{}
	return object(dec, func(typ string, dec *event.Decoder) (err error) {
		var source string
		if dec.IsBool() {
			var value bool
			err = dec.Bool(&value)
			source = strconv.FormatBool(value)
		} else {
			err = dec.Text(&source)
		}
		(*to)[typ] = source
		return err
	})
}

// texts reads an array of strings. An empty array gives an empty slice, not nil, so that it differs
// from a missing one.
func texts(dec *event.Decoder, to *[]string) error {
	err := dec.Texts(to, MaxDefinition)
	if *to == nil {
		*to = []string{}
	}
	return err
}

func (g *Guard) member(name string, dec *event.Decoder) error {
	switch name {
	case "rule":
		return dec.Text(&g.Rule)
	case "message":
		return dec.Text(&g.Message)
	}
	return event.ErrUnknownMember
}

// DefinitionError converts an error of decoding to an *Error.
func DefinitionError(path string, err error) error {
	var invalid *event.InvalidError
	if !errors.As(err, &invalid) {
		return wrong(path, "%v", err)
	}
	field := invalid.Field
	if field == "body" && path == "" {
		field = "definition"
	}
	return wrong(strings.TrimPrefix(path+"."+field, "."), "%s", invalid.Reason)
}

// normalize checks each member and fills in defaults.
func (d *Definition) normalize(name string) error {
	if d.Name != name {
		return wrong("name", "is %q, but the name of the projection is %q", d.Name, name)
	}
	if err := cmp.Or(d.checkEdition(), d.Match.normalize()); err != nil {
		return err
	}
	d.Key = cmp.Or(d.Key, "event.stream")
	if d.Init == nil {
		d.Init = jsontext.Value("{}")
	}
	init, err := expr.Parse(d.Init)
	if err != nil {
		return wrong("init", "%v", err)
	}
	d.Init, err = init.AppendJSON(nil, MaxState)
	if err != nil {
		return wrong("init", "%v", err)
	}
	if d.When == nil {
		d.When = map[string]string{"*": "event.data"}
	}
	for _, optional := range []*map[string]string{&d.Ends, &d.Parts} {
		if len(*optional) == 0 {
			*optional = nil // so that equal definitions have the same canonical encoding
		}
	}
	return d.checkRules()
}

// checkRules checks the event types of all rules and guards, and limits their number.
func (d *Definition) checkRules() error {
	rules := 1 // the key
	for member, expressions := range d.byType() {
		rules += len(expressions)
		for _, typ := range slices.Sorted(maps.Keys(expressions)) {
			if err := d.checkType(member, typ); err != nil {
				return err
			}
		}
	}
	for _, typ := range slices.Sorted(maps.Keys(d.Guards)) {
		rules += len(d.Guards[typ])
		if err := d.checkType("guards", typ); err != nil {
			return err
		}
		if err := checkGuards("guards."+typ, d.Guards[typ]); err != nil {
			return err
		}
	}
	if rules > maxRules {
		return wrong("definition", "has %d expressions, the limit is %d: combine some", rules, maxRules)
	}
	return nil
}

// byType yields the JSON name and value of each field that maps event types to expressions.
func (d *Definition) byType() iter.Seq2[string, map[string]string] {
	return func(yield func(string, map[string]string) bool) {
		_ = yield("when", d.When) && yield("ends", d.Ends) && yield("parts", d.Parts)
	}
}

// checkType refuses rules for a type that no event of the projection can have.
func (d *Definition) checkType(member, typ string) error {
	if typ == "" {
		return wrong(member, `has an empty name for a type: write "*" for all types`)
	}
	if typ != "*" && !d.Match.mayMatchType(typ) {
		return wrong(member+"."+typ, "is never used, because match.types does not have this type: add it there, or remove the rule")
	}
	return nil
}

func checkGuards(path string, guards []Guard) error {
	if len(guards) == 0 || len(guards) > maxGuards {
		return wrong(path, "must have 1 to %d guards", maxGuards)
	}
	for i, g := range guards {
		at := fmt.Sprintf("%s[%d]", path, i)
		if g.Rule == "" {
			return wrong(at+".rule", "must not be empty")
		}
		if len(g.Message) > maxMessage {
			return wrong(at+".message", "has %d bytes, the limit is %d", len(g.Message), maxMessage)
		}
	}
	return nil
}

// CheckVersion returns an error if a definition needs a newer cluster version.
func (d *Definition) CheckVersion(clusterVersion uint32) error {
	if d.Ends != nil && clusterVersion < event.ClusterVersionEnds {
		return wrong("ends", "needs cluster version %d, and this cluster has version %d", event.ClusterVersionEnds, clusterVersion)
	}
	if d.Match.Within != nil && clusterVersion < event.ClusterVersionWithin {
		return wrong("match.within", "needs cluster version %d, and this cluster has version %d", event.ClusterVersionWithin, clusterVersion)
	}
	if clusterVersion < event.ClusterVersionHistory {
		if path := d.historyReader(); path != "" {
			return wrong(path, "event.history needs cluster version %d, and this cluster has version %d", event.ClusterVersionHistory, clusterVersion)
		}
	}
	if d.Indexes != nil && clusterVersion < event.ClusterVersionIndexes {
		return wrong("indexes", "needs cluster version %d, and this cluster has version %d", event.ClusterVersionIndexes, clusterVersion)
	}
	if d.Schemas != nil && clusterVersion < event.ClusterVersionPinnedProjections {
		return wrong("schemas", "needs cluster version %d, and this cluster has version %d", event.ClusterVersionPinnedProjections, clusterVersion)
	}
	if d.Readers != nil && clusterVersion < event.ClusterVersionPinnedProjections {
		return wrong("readers", "needs cluster version %d, and this cluster has version %d", event.ClusterVersionPinnedProjections, clusterVersion)
	}
	if d.Edition != 0 && clusterVersion < event.ClusterVersionEditions {
		return wrong("edition", "needs cluster version %d, and this cluster has version %d", event.ClusterVersionEditions, clusterVersion)
	}
	if d.Parts != nil && clusterVersion < event.ClusterVersionParts {
		return wrong("parts", "needs cluster version %d, and this cluster has version %d", event.ClusterVersionParts, clusterVersion)
	}
	return nil
}

// Guarding reports whether the definition has guards (invariants enforced at append time).
func (d *Definition) Guarding() bool { return len(d.Guards) > 0 }

// Rules reports whether there is a rule or a guard for this type itself. "*" does not count.
func (d *Definition) Rules(typ string) bool {
	if typ == "*" {
		return false
	}
	_, found := d.Guards[typ]
	for _, rules := range d.byType() {
		_, folds := rules[typ]
		found = found || folds
	}
	return found
}

// Canonical returns the definition as canonical JSON with all defaults. Equal definitions give the
// same bytes.
func (d *Definition) Canonical() []byte {
	b, err := json.Marshal(d, json.Deterministic(true))
	if err != nil {
		panic(fmt.Sprintf("projection: encode a parsed definition: %v", err))
	}
	return b
}
