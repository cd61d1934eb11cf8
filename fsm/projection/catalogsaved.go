package projection

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"slices"

	"cairn/event"
	"cairn/fsm/projection/schema"
	"cairn/internal/positions"
)

// A catalog can be saved, so that a starting node need not replay the events that led to it. The saved form refers to
// definitions and schemas by the positions of their events, and a node reads only those that are still in use.
//
// Apply depends on the catalog, so a restored one must equal a replayed one. A field that is added to Catalog, named,
// Generation or Projection must be saved here, unless WithAliases derives it. That needs a new removed.Summary header too.

// savedCatalog is the stored form of a Catalog without a pending schema or release. Its lists keep their order.
type savedCatalog struct {
	Schemas     []savedSchema
	Types       int // the active schemas; see savedSchema
	Names       []savedName
	Resumable   []*savedGeneration
	Activations []savedActivation
	Ended       []*EndedRelease
	NeededUntil uint64
	Edited      uint64
}

// savedSchema is a registry that has one schema more than another. Registries are referred to by their index in
// savedCatalog.Schemas plus one, and 0 is the empty one. They form a tree, because a release can be abandoned.
type savedSchema struct {
	Position uint64
	Parent   int
	IsUsed   bool // something other than the next registry refers to this one
}

type savedName struct {
	Name              string
	Live, Next        *savedGeneration
	Erased, Redefined uint64
	Retired           []savedRetired
	HadEdition        bool `json:",omitempty"` // never set before event.ClusterVersionConsent, so earlier summaries stay valid
}

type savedRetired struct {
	Digest       []byte
	Pins, Latest map[string]uint32
	Replaced     uint64
}

type savedActivation struct {
	Position uint64
	Type     string
}

type savedGeneration struct {
	Rules, FirstRules     *savedProjection
	ID, Defined, Live     uint64
	Name                  string
	Engine                int
	Schemas, FirstSchemas map[string]uint32
	Version, FirstVersion uint32
	UnseenThrough         uint64
	Withdrawn             *Withdrawn
	Refolds, Origin       uint64
}

type savedProjection struct {
	Position       uint64 // see source.position
	Written, Types int    // see savedSchema
}

// Save returns the input of RestoreCatalog. No schema or release may be pending.
func (c *Catalog) Save() []byte {
	if c.pending != nil {
		panic(fmt.Sprintf("projection: save a catalog while %s is pending", c.pending))
	}
	s := &catalogSaver{registries: map[*schema.Registration]int{}}
	s.saved.Types = s.registry(c.types)
	s.saved.NeededUntil = c.neededUntil
	s.saved.Edited = c.edited
	for _, name := range c.Names() {
		s.saved.Names = append(s.saved.Names, s.name(name, c.names[name]))
	}
	for _, g := range c.resumable {
		s.saved.Resumable = append(s.saved.Resumable, s.generation(g))
	}
	for a := c.changed; a != nil; a = a.older {
		s.saved.Activations = append(s.saved.Activations, savedActivation{a.position, a.typ})
	}
	for r := c.ended; r != nil; r = r.older {
		s.saved.Ended = append(s.saved.Ended, r)
	}

	b, err := json.Marshal(&s.saved)
	if err != nil {
		panic(fmt.Sprintf("projection: encode a catalog: %v", err)) // savedCatalog contains nothing that can fail to marshal
	}
	return b
}

type catalogSaver struct {
	saved      savedCatalog
	registries map[*schema.Registration]int // the saved registries, by the schema that was added last
}

// registry saves types and its predecessors, unless they have been saved, and returns the reference to it.
func (s *catalogSaver) registry(types *schema.Registry) (reference int) {
	var unsaved []*schema.Registration
	for r := range types.History() {
		reference = s.registries[r]
		if reference > 0 {
			s.saved.Schemas[reference-1].IsUsed = true
			break
		}
		unsaved = append(unsaved, r)
	}
	for i, r := range slices.Backward(unsaved) {
		s.saved.Schemas = append(s.saved.Schemas, savedSchema{Position: r.Position, Parent: reference, IsUsed: i == 0})
		reference = len(s.saved.Schemas)
		s.registries[r] = reference
	}
	return reference
}

func (s *catalogSaver) name(name string, n named) savedName {
	saved := savedName{Name: name, Live: s.generation(n.live), Next: s.generation(n.next), Erased: n.erased, Redefined: n.redefined}
	saved.HadEdition = n.hadEdition
	if n.retired != nil {
		for _, r := range *n.retired {
			saved.Retired = append(saved.Retired, savedRetired{r.Digest[:], r.Pins, r.Latest, r.ReplacedPosition})
		}
	}
	return saved
}

func (s *catalogSaver) generation(g *Generation) *savedGeneration {
	if g == nil {
		return nil
	}
	return &savedGeneration{
		Rules:         s.projection(g.Projection),
		FirstRules:    s.projection(g.firstRules),
		ID:            g.ID,
		Defined:       g.Defined,
		Live:          g.Live,
		Name:          g.Name,
		Engine:        g.Engine,
		Schemas:       g.Schemas,
		FirstSchemas:  g.firstSchemas,
		Version:       g.Version,
		FirstVersion:  g.firstVersion,
		UnseenThrough: g.UnseenThrough,
		Withdrawn:     g.Withdrawn,
		Refolds:       g.Refolds,
		Origin:        g.origin,
	}
}

func (s *catalogSaver) projection(p *Projection) *savedProjection {
	if p == nil {
		return nil
	}
	return &savedProjection{Position: p.position, Written: s.registry(p.written), Types: s.registry(p.types)}
}

// RestoreCatalog returns the catalog that was saved as b. read returns the event at a position. Like Replay, it compiles no
// definitions. The result lacks the deleted events: call WithDeleted and RestoreUnseen before sharing it.
func RestoreCatalog(b []byte, read func(position uint64) (event.Event, error)) (*Catalog, error) {
	var saved savedCatalog
	if err := json.Unmarshal(b, &saved); err != nil {
		return nil, err
	}
	r := &catalogRestorer{read: read, registries: map[int]*schema.Registry{0: schema.Empty()}, sources: map[uint64]*source{}}
	if err := r.restoreRegistries(saved.Schemas); err != nil {
		return nil, err
	}

	types := r.registries[saved.Types]
	c := &Catalog{
		names:       map[string]named{},
		types:       types,
		coming:      types,
		schemas:     int(types.Count()),
		neededUntil: saved.NeededUntil,
		edited:      saved.Edited,
	}
	for i := range saved.Names {
		n, err := r.name(&saved.Names[i])
		if err != nil {
			return nil, err
		}
		c.names[saved.Names[i].Name] = n
		if n.live != nil && n.live.Guarding() {
			c.guarding = append(c.guarding, n.live)
		}
	}
	for _, resumable := range saved.Resumable {
		g, err := r.generation(resumable)
		if err != nil {
			return nil, err
		}
		c.resumable = append(c.resumable, g)
	}
	for _, a := range slices.Backward(saved.Activations) {
		c.changed = &activation{position: a.Position, typ: a.Type, older: c.changed}
	}
	for _, ended := range slices.Backward(saved.Ended) {
		ended.older = c.ended
		c.ended = ended
	}
	return c, nil
}

// RestoreUnseen gives the events that were deleted up to the deletion at a position to the generations that skip exactly those.
// It modifies the generations, so it is only for a result of RestoreCatalog that has not been shared.
func (c *Catalog) RestoreUnseen(events *positions.Set, position uint64) {
	restore := func(generations ...*Generation) {
		for _, g := range generations {
			if g != nil && g.UnseenThrough == position {
				g.Unseen = events
			}
		}
	}
	for _, n := range c.names { // the order does not matter
		restore(n.live, n.next)
	}
	restore(c.resumable...)
}

type catalogRestorer struct {
	read       func(position uint64) (event.Event, error)
	registries map[int]*schema.Registry // by reference; see savedSchema
	sources    map[uint64]*source       // by position
}

// readBody decodes the payload of the event at a position.
func (r *catalogRestorer) readBody(position uint64, body any) error {
	e, err := r.read(position)
	if err == nil {
		err = json.Unmarshal(e.Data, body)
	}
	if err != nil {
		return fmt.Errorf("read the event at position %d: %w", position, err)
	}
	return nil
}

// restoreRegistries keeps only the registries that are used, because each has a map of all its types.
func (r *catalogRestorer) restoreRegistries(all []savedSchema) error {
	for i, saved := range all {
		var body event.SchemaRegistered
		if err := r.readBody(saved.Position, &body); err != nil {
			return err
		}
		registration, err := schema.Restored(&body)
		if err == nil {
			registration.Position = saved.Position
			r.registries[i+1], err = r.registries[saved.Parent].Restore(registration)
		}
		if err != nil {
			return fmt.Errorf("schema %d of type %s: %w", body.Number, body.Type, err)
		}
		if i > 0 && !all[i-1].IsUsed {
			delete(r.registries, i)
		}
	}
	return nil
}

func (r *catalogRestorer) name(saved *savedName) (n named, err error) {
	n = named{erased: saved.Erased, redefined: saved.Redefined, hadEdition: saved.HadEdition}
	var retired []RetiredRules
	for _, rules := range saved.Retired {
		retired = append(retired, RetiredRules{[sha256.Size]byte(rules.Digest), rules.Pins, rules.Latest, rules.Replaced})
	}
	if len(retired) > 0 {
		n.retired = &retired
	}
	n.live, err = r.generation(saved.Live)
	if err != nil {
		return n, err
	}
	n.next, err = r.generation(saved.Next)
	return n, err
}

func (r *catalogRestorer) generation(saved *savedGeneration) (*Generation, error) {
	if saved == nil {
		return nil, nil
	}
	rules, err := r.projection(saved.Rules)
	if err != nil {
		return nil, err
	}
	firstRules, err := r.projection(saved.FirstRules)
	if err != nil {
		return nil, err
	}
	return &Generation{
		Projection:    rules,
		ID:            saved.ID,
		Defined:       saved.Defined,
		Name:          saved.Name,
		Engine:        saved.Engine,
		Schemas:       saved.Schemas,
		Live:          saved.Live,
		Version:       saved.Version,
		deletedEvents: deletedEvents{UnseenThrough: saved.UnseenThrough, firstRules: firstRules},
		firstSchemas:  saved.FirstSchemas,
		firstVersion:  saved.FirstVersion,
		Withdrawn:     saved.Withdrawn,
		Refolds:       saved.Refolds,
		origin:        saved.Origin,
	}, nil
}

func (r *catalogRestorer) projection(saved *savedProjection) (*Projection, error) {
	if saved == nil {
		return nil, nil
	}
	s, err := r.source(saved.Position)
	if err != nil {
		return nil, err
	}
	p := newProjection(s)
	p.written = r.registries[saved.Written]
	earlier := &Catalog{coming: r.registries[saved.Types]}
	return earlier.WithAliases(p), nil
}

func (r *catalogRestorer) source(position uint64) (*source, error) {
	if s := r.sources[position]; s != nil {
		return s, nil
	}
	var body event.ProjectionDefined
	if err := r.readBody(position, &body); err != nil {
		return nil, err
	}
	if err := checkEngine(body.Engine); err != nil {
		return nil, fmt.Errorf("projection %s: %w", body.Name, err)
	}
	s, err := named{}.sourceOf(&body)
	if err != nil {
		return nil, fmt.Errorf("projection %s: %w", body.Name, err)
	}
	s.position = position
	r.sources[position] = s
	return s, nil
}
