package projections

import (
	"context"
	"errors"
	"math"
	"net/http"
	"strconv"
	"strings"
	"time"

	"cairn/client/api"
	"cairn/event"
	"cairn/feature/rows"
	"cairn/fsm/projection"
	"cairn/fsm/projection/schema"
	"cairn/httpapi/request"
)

// enforceWait is how long a registration waits for its schema, and any earlier pending one, to become active. It must
// stay below the clients' three-second timeout.
const enforceWait = time.Second

// registered is the outcome of a registration.
type registered struct {
	created bool   // false if an identical schema was already submitted
	pending bool   // the schema still waits for the check of the log, or for projections to be rebuilt
	release uint64 // the release that has staged the schema, or 0
}

// register commits a schema version and waits briefly for it to become active on this node. A schema with an upcast is
// staged as a release, so that nodes can abandon it.
func (s *Service) register(ctx context.Context, own *ownSchema, typ string, number uint32, body []byte, stopRows bool) (result registered, err error) {
	r, command, err := s.registration(ctx, typ, number, body)
	if err != nil {
		return result, err
	}
	exists, err := s.checkRegistration(r)
	if err != nil {
		return result, err
	}
	if exists {
		return s.awaitSchema(ctx, r, result)
	}

	isRelease := r.Converts() && s.Reads.ClusterVersion() >= event.ClusterVersionSingleReleases
	if isRelease {
		command, err = event.SystemCommand(event.StreamTypes, event.TypeReleaseStaged, event.ReleaseStaged{
			Single:          true,
			AllowsNarrowing: true,
			StopRows:        stopRows,
			Protected:       own.protected(stopRows),
			Schemas:         []event.SchemaRegistered{r.Event()},
		})
		if err != nil {
			return result, err
		}
	}
	o, err := s.Commit(ctx, command)
	if err != nil {
		return result, err
	}
	result.created = o.Code == event.Accepted
	if isRelease && result.created {
		result.release = o.First
	}
	return s.awaitSchema(ctx, r, result)
}

// awaitSchema waits briefly for the outcome of a schema that this request or an identical one has committed, and completes result.
func (s *Service) awaitSchema(ctx context.Context, r *schema.Registration, result registered) (registered, error) {
	ctx, cancel := context.WithTimeout(ctx, enforceWait)
	defer cancel()
	c := s.Reads.Catalog()
	if result.release == 0 && c.Staged().Has(r.Type, r.Number) {
		result.release = c.Staged().ID
	}
	result.pending = !s.WaitUntil(ctx, func() bool {
		c = s.Reads.Catalog()
		pending, _, _ := c.Pending()
		return !pending.Has(r.Type, r.Number) || c.Ended(result.release) != nil
	})
	if ended := c.Ended(result.release); ended != nil && ended.Abandoned {
		return result, &schema.Error{Path: "upcast", Message: ended.Reason}
	}
	if _, err := c.Coming().Restore(r); !errors.Is(err, schema.ErrUnchanged) {
		return result, request.Problemf(api.CodeOverloaded, "an identical schema was abandoned at the same time; nothing was written, so try again")
	}
	return result, nil
}

// registration parses and prepares a schema against the current state, and returns the command that would register it.
func (s *Service) registration(ctx context.Context, typ string, number uint32, body []byte) (*schema.Registration, event.Command, error) {
	r, err := schema.Parse(typ, number, body)
	if err != nil {
		return nil, event.Command{}, err
	}
	if err := s.AwaitCurrent(ctx); err != nil {
		return nil, event.Command{}, err
	}
	if err := rows.PrepareSchema(s.Reads, r); err != nil {
		return nil, event.Command{}, err
	}
	c, err := event.SystemCommand(event.StreamTypes, event.TypeSchemaRegistered, r.Event())
	return r, c, err
}

// checkRegistration returns an error if r cannot be registered, and reports whether it already exists. The state
// machine repeats these checks, but its error messages are less detailed.
func (s *Service) checkRegistration(r *schema.Registration) (exists bool, err error) {
	known := s.Reads.Catalog().Coming()
	if err := known.CheckTotal(r); err != nil {
		return false, err
	}
	if _, err := known.With(r); err != nil {
		if errors.Is(err, schema.ErrUnchanged) {
			return true, nil
		}
		return false, err
	}
	return false, r.CheckFormats()
}

// awaitTurn waits briefly until no other schema or release is pending, because a schema can be checked only against active
// definitions. It does not wait if the version is already registered.
func (s *Service) awaitTurn(ctx context.Context, typ string, number uint32) error {
	if err := s.AwaitCurrent(ctx); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, enforceWait)
	defer cancel()
	var pending *projection.Pending
	mayProceed := func() bool {
		c := s.Reads.Catalog()
		pending, _, _ = c.Pending()
		return pending == nil || c.Types().Newest(typ) >= number || c.Tolerance().Single && pending.Has(typ, number)
	}
	if !s.WaitUntil(ctx, mayProceed) {
		return request.Problemf(api.CodeOverloaded, "%s is not active yet; nothing was written, so try again", pending)
	}
	return nil
}

// registerChecked is register after the dry run.
func (s *Service) registerChecked(ctx context.Context, own *ownSchema, typ string, number uint32, body []byte, stopRows bool) (result registered, err error) {
	if !stopRows || own != nil {
		if err := s.trySchema(ctx, own, typ, number, body, stopRows); err != nil {
			return result, err
		}
	}
	result, err = s.register(ctx, own, typ, number, body, stopRows)
	if err != nil {
		return result, s.ChangeError(err)
	}
	return result, nil
}

// typesOf lists the types that have schemas, in the order of their names.
func typesOf(catalog *projection.Catalog) []api.TypeSchemas {
	registry := catalog.Types()
	all := []api.TypeSchemas{}
	for _, typ := range catalog.Coming().Types() { // include types whose only schema is still pending
		t := api.TypeSchemas{Type: typ, Newest: registry.Newest(typ), Schemas: []uint32{}}
		for n := uint32(1); n <= t.Newest; n++ {
			t.Schemas = append(t.Schemas, n)
		}
		t.Renamed, _ = registry.Renamed(typ)
		if names := registry.Names(typ); len(names) > 1 {
			t.Names = names
		}
		if t.Renamed != "" || t.Names != nil {
			t.ReadAs = registry.DefaultName(typ)
		}
		if n := registry.Unnamed(typ); n != t.Newest {
			t.Unnamed = n
		}
		if coming := catalog.Coming().Newest(typ); coming > t.Newest {
			t.Pending = coming
		}
		all = append(all, t)
	}
	return all
}

// maxRegistration is the maximum body size of a schema registration, in bytes.
const maxRegistration = 512 << 10

// pathSchema returns the event type and schema version from the URL path.
func pathSchema(x *request.Exchange) (typ string, number uint32, err error) {
	if typ, err = x.PathText("type"); err != nil {
		return "", 0, err
	}
	if err := event.CheckType(typ); err != nil {
		return "", 0, request.NamedError("type", err)
	}
	n, err := x.PathNumber("number")
	if err == nil && n > math.MaxUint32 {
		err = request.Problemf(api.CodeInvalidRequest, "number: must be at most %d", uint32(math.MaxUint32))
	}
	return typ, uint32(n), err
}

// registerSchema handles PUT /v1/types/{type}/schemas/{number}.
func (s *Service) registerSchema(x *request.Exchange) error {
	typ, number, err := pathSchema(x)
	if err != nil {
		return err
	}
	p := x.Params()
	stopRows := p.Flag("stop_rows")
	dryRun := p.Flag("dry_run")
	dropDeleted := p.Bounded("drop_deleted", request.MaxDefinition)
	if p.Err != nil {
		return p.Err
	}
	body, err := x.Body.ReadJSON(maxRegistration)
	if err != nil {
		return err
	}
	defer body.Release()
	ctx := x.Within(request.AppendTimeout)
	done, err := s.definers.Turn(ctx, x, typ)
	if err != nil {
		return err
	}
	defer done()
	if !dryRun {
		if err := s.awaitTurn(ctx, typ, number); err != nil {
			return err
		}
	}
	own, err := s.ownSchemaOf(ctx, x, typ, number, body.B)
	if err != nil {
		return err
	}
	if dryRun {
		t, err := s.previewSchema(ctx, own, typ, number, body.B)
		if err != nil {
			return err
		}
		return x.AnswerApplied(http.StatusOK, t)
	}
	var result registered
	if dropDeleted == "" {
		result, err = s.registerChecked(ctx, own, typ, number, body.B, stopRows)
	} else {
		steps := []api.ReleaseStep{{Kind: "schema", Name: typ, Number: number, Definition: body.B}}
		result, err = s.stageSchema(x, &api.Release{Steps: steps, StopRows: stopRows, DropDeleted: strings.Split(dropDeleted, ",")})
	}
	if err != nil {
		return err
	}
	if result.created {
		warn(x, keptValueWarnings(x, s.Reads.Catalog(), typ))
	}
	x.NoteResult(result.release)
	return s.answerRegistered(x, typ, number, result)
}

// answerRegistered responds with the outcome of a registration.
func (s *Service) answerRegistered(x *request.Exchange, typ string, number uint32, result registered) error {
	status := http.StatusOK
	switch {
	case result.pending:
		status = http.StatusAccepted
	case result.created:
		status = http.StatusCreated
	}
	x.Header()["Location"] = []string{x.Prefixed(x.Request.URL.EscapedPath())}
	x.SetPosition(s.Applied())
	out := request.AppendText([]byte(`{"type":`), typ)
	out = strconv.AppendUint(append(out, `,"number":`...), uint64(number), 10)
	out = strconv.AppendBool(append(out, `,"created":`...), result.created)
	if result.pending {
		out = append(out, `,"pending":true`...)
	}
	if result.pending && result.release > 0 {
		out = strconv.AppendUint(append(out, `,"release":`...), result.release, 10)
	}
	return x.Answer(status, append(out, '}'))
}

// readSchema handles GET /v1/types/{type}/schemas/{number}.
func (s *Service) readSchema(x *request.Exchange) error {
	typ, number, err := pathSchema(x)
	if err != nil {
		return err
	}
	if _, err := x.AwaitRead(x.Params()); err != nil {
		return err
	}
	r := s.Reads.Catalog().Coming().Registration(typ, number)
	if r == nil {
		return request.Problemf(api.CodeNotFound, "there is no schema %d of type %q", number, typ)
	}
	return x.Answer(http.StatusOK, r.Canonical())
}

// listTypes handles GET /v1/types.
func (s *Service) listTypes(x *request.Exchange) error {
	if _, err := x.AwaitRead(x.Params()); err != nil {
		return err
	}
	return x.AnswerJSON(http.StatusOK, struct {
		Types []api.TypeSchemas `json:"types"`
	}{typesOf(s.Reads.Catalog())})
}
