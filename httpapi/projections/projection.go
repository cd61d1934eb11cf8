package projections

import (
	"cmp"
	"context"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"math"
	"net/http"
	"slices"
	"strconv"
	"time"

	"cairn/client/api"
	"cairn/cluster"
	"cairn/event"
	"cairn/feature/rows"
	"cairn/feature/rows/trial"
	"cairn/fsm"
	"cairn/fsm/projection"
	"cairn/fsm/projection/schema"
	"cairn/httpapi/request"
)

// A projection folds events into rows: it applies each matching event to the state of the row with the event's key.
// A new definition starts a build, called a generation and identified by a log position. While the next generation is
// being built, the live one continues to serve reads. Catalog.Find returns both, and either may be nil.

const (
	pathProjection = "/v1/projections/{name}"
)

// defineProjection handles PUT /v1/projections/{name}.
func (s *Service) defineProjection(x *request.Exchange, name string) error {
	p := x.Params()
	accepts := consent{force: p.Flag("force"), dropDeleted: p.Flag("drop_deleted")}
	accepts.abandonable = !accepts.force
	if p.Err != nil {
		return p.Err
	}
	body, err := readDefinition(x)
	if err != nil {
		return err
	}
	defer body.Release()

	ctx := x.Within(request.AppendTimeout)
	if err := s.checkOwn(ctx, x, name); err != nil {
		return err
	}
	accepts.dropDeleted = accepts.dropDeleted || impliesConsent(x, name, body.B)
	definition, err := s.pinned(ctx, x, name, body.B)
	if err != nil {
		return err
	}
	if err := s.checkDefinition(ctx, x, name, definition); err != nil { // authorize before the dry run, whose errors quote event data
		return err
	}
	tried, err := s.tryDefinition(ctx, x, name, definition, accepts)
	if err != nil {
		return err
	}
	var keptDeleted []string
	if p.Flag("drop_deleted") {
		if keptDeleted, err = s.keptDeletedWarnings(ctx, name, definition, tried.Trial); err != nil {
			return err
		}
	}

	outcome, err := s.defineFor(ctx, x, name, definition, accepts)
	if err != nil {
		return s.ChangeError(err)
	}
	consumeConsent(x, name)
	status := http.StatusOK
	if outcome.Code == event.Accepted {
		status = http.StatusAccepted
	}
	state, _, err := s.awaitDefinition(ctx, name, outcome.First)
	if err != nil {
		return err
	}
	x.Header()["Location"] = []string{x.Prefixed("/v1/projections/" + name)}
	x.SetPosition(max(s.Applied(), outcome.First))
	warn(x, append(keptDeleted, impliedPinWarnings(s.Reads.Catalog(), name, body.B)...))
	warnings := tried.Warnings
	newest := s.Reads.Catalog().Newest(name)
	if newest != nil && newest.ID == outcome.First && len(warnings) == 0 {
		warnings = s.Reads.Catalog().Warnings(newest)
	}
	warnings = append(warnings, s.nameWarnings(x, name, definition)...)
	return x.AnswerJSON(status, struct {
		Name       string     `json:"name"`
		Generation uint64     `json:"generation"`
		State      string     `json:"state"`
		Trial      *api.Trial `json:"trial,omitempty"`
		Warnings   []string   `json:"warnings,omitempty"`
	}{name, outcome.First, state, tried.Trial, warnings})
}

// defineTries is the maximum number of attempts to commit a definition that conflicts with concurrent schema
// registrations or deletions.
const defineTries = 10

// define commits the projection definition in body and waits until reads on this node can see it. It is idempotent.
func (s *Service) define(ctx context.Context, name string, body []byte, accepts consent) (event.Outcome, error) {
	for try := 1; ; try++ {
		// The definition must be compiled against the latest schemas.
		if err := s.AwaitCurrent(ctx); err != nil {
			return event.Outcome{}, err
		}
		c, err := s.defineCommand(ctx, name, body, accepts)
		if err != nil {
			return event.Outcome{}, err
		}
		o, err := s.Commit(ctx, c)
		refused, ok := errors.AsType[*fsm.RefusedError](err)
		isTransient := ok && refused.Transient
		if !isTransient || try == defineTries {
			return o, err
		}
	}
}

// deletedSearchTime limits the search in defineCommand, to leave time for the commit.
const deletedSearchTime = 2 * time.Second

// defineCommand repeats the dry run's search for deleted events, so that it also covers those deleted since.
func (s *Service) defineCommand(ctx context.Context, name string, body []byte, accepts consent) (none event.Command, err error) {
	defined, err := rows.Definition(s.Reads, name, body)
	if err != nil {
		return none, err
	}
	limited, cancel := context.WithTimeout(ctx, deletedSearchTime)
	defer cancel()
	ok, err := rows.KeepDeleted(limited, s.Reads, &defined, !s.mustKeepDeleted(accepts))
	if err != nil {
		return none, err
	}
	if !ok {
		return none, request.Problemf(api.CodeDropsDeleted, "%s", rows.DropsDeletedText(name))
	}
	checked := event.CheckedDefinition{ProjectionDefined: defined}
	checked.Abandonable = accepts.abandonable && s.Reads.ClusterVersion() >= event.ClusterVersionSingleReleases
	checked.MayDropDeleted = accepts.dropDeleted && defined.KeepsDeleted
	return event.SystemCommand(event.StreamProjections, event.TypeProjectionDefined, checked)
}

// LiveWait is how long a define request waits for the projection to go live, so that with a short log its rows are
// readable immediately. It must stay below the clients' three-second timeout. Tests increase it.
var LiveWait = time.Second

// AwaitLive waits up to LiveWait for the given build (generation) of a projection to go live or to be dropped.
func (s *Service) AwaitLive(ctx context.Context, name string, generation uint64) {
	ctx, cancel := context.WithTimeout(ctx, LiveWait)
	defer cancel()
	s.WaitUntil(ctx, func() bool {
		live, next := s.Reads.Catalog().Find(name)
		return live.Continues(generation) || !next.Continues(generation)
	})
}

// awaitDefinition is AwaitLive for the response to a definition. It also reports whether a later one has replaced it, and returns an
// error if nodes have discarded it.
func (s *Service) awaitDefinition(ctx context.Context, name string, generation uint64) (state string, isReplaced bool, err error) {
	s.AwaitLive(ctx, name, generation)
	catalog := s.Reads.Catalog()
	successor, err := rows.Successor(s.Reads, catalog, name, generation)
	switch {
	case err != nil:
		return "", false, &cluster.UnknownError{Cause: err} // the error must not claim that nothing was written
	case successor != nil && successor.Live > 0:
		return api.StateLive, false, nil
	case successor != nil:
		return api.StateBuilding, false, nil
	}
	if ended := abandonmentOf(catalog, name, generation); ended != nil {
		return "", false, &schema.Error{Path: "definition", Message: ended.Reason}
	}
	return api.StateBuilding, true, nil
}

// abandonmentOf returns the latest abandonment of a projection's redefinition if it has discarded generation, or nil.
func abandonmentOf(c *projection.Catalog, name string, generation uint64) *projection.EndedRelease {
	live, _ := c.Find(name)
	if live == nil {
		return nil
	}
	ended := c.Abandoned(live, math.MaxUint64)
	if ended == nil || generation < ended.Discarded[name] || generation > ended.Position {
		return nil
	}
	return ended
}

// deleteProjection handles DELETE /v1/projections/{name}.
func (s *Service) deleteProjection(x *request.Exchange, name string) error {
	ctx := x.Within(request.AppendTimeout)
	if err := s.checkOwn(ctx, x, name); err != nil {
		return err
	}
	if err := s.deleteDefinition(ctx, name); err != nil {
		return s.ChangeError(s.projectionError(err, name))
	}
	x.SetPosition(s.Applied())
	return x.AnswerNothing()
}

func (s *Service) deleteDefinition(ctx context.Context, name string) error {
	_, err := s.Change(ctx, event.StreamProjections, event.TypeProjectionDeleted, event.ProjectionDeleted{Name: name})
	refused, ok := errors.AsType[*fsm.RefusedError](err)
	if !ok || refused.Transient {
		return err
	}

	// Find out whether the deletion was refused because the projection does not exist.
	if s.AwaitCurrent(ctx) != nil {
		return err
	}
	live, next := s.Reads.Catalog().Find(name)
	if live == nil && next == nil {
		err = rows.ErrNoProjection
	}
	return err
}

// listProjections handles GET /v1/projections.
func (s *Service) listProjections(x *request.Exchange) error {
	at, err := x.AwaitRead(x.Params())
	if err != nil {
		return err
	}
	catalog := s.Reads.Catalog() // use one catalog snapshot, so that a concurrent deletion cannot fail the listing
	list := []ProjectionStatus{}
	for _, name := range catalog.Names() {
		if !rows.MayRead(catalog, x.Caller, name) && len(x.Caller.RowPrefixes(name)) == 0 {
			continue
		}
		status, err := s.statusFor(x, catalog, name, trial.ShownFailures)
		if err != nil {
			return err
		}
		list = append(list, status)
	}
	return x.AnswerJSON(http.StatusOK, struct {
		Projections []ProjectionStatus `json:"projections"`
		AsOf        uint64             `json:"as_of"`
	}{list, at})
}

// projection handles GET /v1/projections/{name}.
func (s *Service) projection(x *request.Exchange, name string) error {
	p := x.Params()
	isYAML := wantsYAML(x, p)
	withVoters := p.Flag("voters")
	failureLimits := map[string]int{"true": trial.ShownFailures, "false": 0, "all": request.MaxRows}
	failures := failureLimits[p.Choice("failures", "true", "false", "all")]
	if isYAML {
		failures = 0
	}
	if _, err := x.AwaitRead(p); err != nil {
		return err
	}
	catalog := s.Reads.Catalog()
	status, err := s.statusFor(x, catalog, name, failures)
	if err != nil {
		return s.projectionError(err, name)
	}
	if isYAML {
		return s.answerDefinition(x, &status)
	}
	if err := s.markAwaited(x, catalog, &status); err != nil {
		return err
	}
	_, next := catalog.Find(name)
	if withVoters && next != nil && s.Voters != nil {
		build := cmp.Or(status.Next, &status)
		build.SlowestVoter, build.UnreachableVoters = s.Voters.Slowest(x.Request.Context(), next)
	}
	return x.AnswerJSON(http.StatusOK, &status)
}

// headerAwaited names the generation that a client waits for. It is a header because earlier nodes reject unknown query parameters.
const headerAwaited = "Cairn-Awaited"

// markAwaited says which of the builds in a status stands for the generation that the request waits for, if it names one.
func (s *Service) markAwaited(x *request.Exchange, c *projection.Catalog, status *ProjectionStatus) error {
	text := x.Request.Header.Get(headerAwaited)
	if text == "" {
		return nil
	}
	generation, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		return request.Problemf(api.CodeInvalidRequest, "%s: must be the number of a generation", headerAwaited)
	}
	successor, err := rows.Successor(s.Reads, c, status.Name, generation)
	if errors.Is(err, rows.ErrNoGeneration) { // clients also accept any other position from Defined to Generation
		return nil
	}
	if err != nil {
		return err
	}
	// A blocked rebuild for pending schemas keeps only those from going live.
	live, next := c.Find(status.Name)
	_, _, forPending := c.Pending()
	isBlocked := status.Next != nil && status.Next.Blocked != nil
	if isBlocked && successor == next && next.Defined == live.Defined && slices.Contains(forPending, next) {
		successor = live
	}
	for build := status; build != nil; build = build.Next {
		build.Awaited = new(successor != nil && successor.ID == build.Generation)
	}
	return nil
}

// statusFor is like statusOf, but omits the failed rows and their number unless the caller may read all rows.
func (s *Service) statusFor(x *request.Exchange, c *projection.Catalog, name string, failures int) (ProjectionStatus, error) {
	if failures == 0 || rows.MayRead(c, x.Caller, name) {
		return s.statusOf(c, name, failures)
	}
	status, err := s.statusOf(c, name, 0)
	const hidden = "Stopped rows are not counted, because the token may read only some rows. A row listing shows which of those have stopped."
	status.Warnings = append([]string{hidden}, status.Warnings...)
	return status, err
}

// ProjectionStatus is the server-side encoding of api.Projection. It describes the live build (generation) of a
// projection, or the first build while that is in progress.
type ProjectionStatus struct {
	Name       string            `json:"name"`
	Generation uint64            `json:"generation"`
	Defined    uint64            `json:"defined,omitzero"`
	State      string            `json:"state"`
	Guarding   bool              `json:"guarding"`
	Since      uint64            `json:"since,omitzero"`
	Position   uint64            `json:"position"`
	Head       uint64            `json:"head"`
	Progress   float64           `json:"progress"`
	Rows       *api.RowCounts    `json:"rows,omitzero"` // counts of failed rows; nil if they were not requested
	Failures   []api.FailedRow   `json:"failures,omitzero"`
	Engine     int               `json:"engine,omitzero"`
	Definition jsontext.Value    `json:"definition"`
	Schemas    map[string]uint32 `json:"schemas,omitempty"`
	Edition    uint32            `json:"edition,omitzero"`
	TypeNames  map[string]string `json:"type_names,omitempty"`

	UnderEdition bool  `json:"under_edition,omitzero"`
	Awaited      *bool `json:"awaited,omitzero"` // see markAwaited

	// These fields are set only while the generation is being built.
	Rate              uint64             `json:"rate,omitzero"`
	SecondsLeft       uint64             `json:"seconds_left,omitzero"`
	Paused            bool               `json:"paused,omitzero"`
	SlowestVoter      *api.BuildProgress `json:"slowest_voter,omitzero"`
	UnreachableVoters []string           `json:"unreachable_voters,omitempty"`

	Next    *ProjectionStatus  `json:"next,omitzero"`    // the build in progress that will replace this one
	Blocked *api.BlockingEvent `json:"blocked,omitzero"` // the event that prevents this build from going live

	Withdrawn *api.WithdrawnDefinition `json:"withdrawn,omitzero"` // a later definition that could not go live
	Abandoned *api.AbandonedDefinition `json:"abandoned,omitzero"` // a later definition that failed a check
	Warnings  []string                 `json:"warnings,omitempty"`
}

// statusOf returns the status of a projection, including that of the build which will replace the live one.
func (s *Service) statusOf(c *projection.Catalog, name string, failures int) (ProjectionStatus, error) {
	live, next := c.Find(name)
	if live == nil {
		live, next = next, nil
	}
	if live == nil {
		return ProjectionStatus{}, rows.ErrNoProjection
	}
	status, err := s.generationStatus(live, failures)
	if err != nil || next == nil {
		return status, err
	}
	replacement, err := s.generationStatus(next, failures)
	status.Next = &replacement
	return status, err
}

// generationStatus returns the status of one projection build, listing up to failures failed rows. If failures is 0, it
// skips the slow search for them.
func (s *Service) generationStatus(g *projection.Generation, failures int) (ProjectionStatus, error) {
	folded := s.Reads.Folds().Folded(g.ID)
	estimate := rows.Estimate(folded, s.Reads.Folds().IsPaused(g))
	rules := *g.Definition()
	rules.Schemas = nil // the CLI of release 0.8 rejects a definition with this member
	rules.Edition = 0   // likewise for 0.9
	status := ProjectionStatus{
		Name: g.Name, Generation: g.ID, State: api.StateBuilding, Guarding: g.Guarding(), Since: g.Live,
		Position: folded.Position, Head: folded.Head, Progress: estimate.Progress, Paused: estimate.Paused,
		Edition: g.Definition().Edition,
		Engine:  g.Engine, Definition: jsontext.Value(rules.Canonical()), Schemas: g.Definition().Schemas, Warnings: s.Reads.Catalog().Warnings(g),
	}
	status.TypeNames = g.TypeNames()
	status.UnderEdition = s.Reads.ClusterVersion() >= event.ClusterVersionConsent && s.Reads.Catalog().UnderEdition(g.Name)
	if g.Defined != g.ID {
		status.Defined = g.Defined
	}
	// Clients take every generation from Defined to ID for this definition, so that range must exclude a discarded one.
	if ended := s.Reads.Catalog().Abandoned(g, g.ID); ended != nil {
		status.Defined = ended.Position
	}
	if ended := s.Reads.Catalog().Abandoned(g, math.MaxUint64); ended != nil {
		status.Abandoned = &api.AbandonedDefinition{Generation: ended.Discarded[g.Name], Reason: ended.Reason}
	}

	w := g.Withdrawn
	if w != nil {
		status.Withdrawn = &api.WithdrawnDefinition{Generation: w.Generation, BlockedBy: w.BlockedBy}
	}
	if g.Live > 0 {
		status.State = api.StateLive
	} else {
		status.Rate = estimate.Rate
		status.SecondsLeft = estimate.SecondsLeft
	}
	if g.Live > 0 && g.Guarding() { // a live projection with guards is updated synchronously in Apply, so it never lags
		status.Position = status.Head
		status.Progress = 1
	}
	if failures == 0 {
		return status, nil
	}

	failed, total, unkeyed, err := rows.Failures(s.Reads, g, failures)
	if err != nil {
		return status, err
	}
	status.Rows = &api.RowCounts{Failed: uint64(total), Unkeyed: uint64(unkeyed)}
	status.Failures = failed

	blocked, err := rows.Blocked(s.Reads, g)
	if err != nil {
		return status, err
	}
	if blocked != nil {
		status.Blocked = &api.BlockingEvent{Position: blocked.Position, Reason: blocked.Reason}
	}
	return status, nil
}

// projectionError adds the projection's name to a not-found error.
func (s *Service) projectionError(err error, name string) error {
	return s.NotFound(err, fmt.Sprintf("projection %q: %v", name, err))
}
