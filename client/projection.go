package client

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"time"
)

// DefineProjection creates or updates a projection, a read model that the cluster maintains. The definition is a JSON
// document, described in docs/projections.md. The call is idempotent and returns once the definition is committed. Use
// [Client.WaitLive] to wait until the rows can be read and the guards are enforced.
//
// The rules receive the schema versions in Config.Schemas, unless the definition states others in "schemas".
//
// If the error satisfies [IsBadDefinition], the definition is invalid or failed for every existing event that it was
// tested against. The *[Problem] locates the error.
func (c *Client) DefineProjection(ctx context.Context, name string, definition []byte) (Defined, error) {
	d, _, err := c.ApplyProjection(ctx, name, definition, false)
	return d, err
}

// ApplyProjection is like [Client.DefineProjection], but also returns the result of testing the definition against
// existing events. If force is true, the definition is accepted even if it fails for all of them.
func (c *Client) ApplyProjection(ctx context.Context, name string, definition []byte, force bool) (Defined, Trial, error) {
	return c.DefineProjectionWith(ctx, name, definition, DefineOptions{Force: force})
}

// DefineOptions lists the risks that [Client.DefineProjectionWith] accepts.
type DefineOptions struct {
	// Force accepts a definition that fails for all existing events, or that has guards and stops rows.
	// For a projection that was released under an edition, it also accepts stopped rows and changes to guarded or awaited values.
	Force bool
	// DropDeleted accepts that the rows permanently lose the effects of deleted events. From cluster version 10 on, such
	// a change otherwise fails with [CodeDropsDeleted].
	DropDeleted bool
}

// DefineProjectionWith is like [Client.ApplyProjection], with more options.
func (c *Client) DefineProjectionWith(ctx context.Context, name string, definition []byte, o DefineOptions) (Defined, Trial, error) {
	query := url.Values{}
	if o.Force {
		query.Set("force", "true")
	}
	if o.DropDeleted {
		query.Set("drop_deleted", "true")
	}
	a, err := c.do(ctx, putDocument(withOptions(projectionPath(name), query), definition))
	if err != nil {
		return Defined{}, Trial{}, explainUnknown(err, "the projection was defined; it is safe to retry")
	}
	var form struct {
		Defined
		Trial    Trial    `json:"trial"`
		Warnings []string `json:"warnings"`
	}
	err = a.decode(&form)
	form.Changed = a.status == http.StatusAccepted
	form.Trial.DefinitionWarnings = form.Warnings
	return form.Defined, form.Trial, err
}

// TryOptions selects the events that [Client.TryProjection] applies and the rows that it returns.
type TryOptions struct {
	After  uint64        // start after this position
	For    time.Duration // time budget, up to 10 seconds; zero means 500 milliseconds
	Prefix string        // return only rows whose keys have this prefix
	Limit  int           // maximum number of rows; zero means 100
	Events int           // maximum number of events; zero means no limit. It needs cluster version 13
}

// TryProjection is a dry run of a projection definition. It applies as many events as the time budget allows and
// returns the first rows, without storing anything. If the definition is invalid, the error satisfies
// [IsBadDefinition].
func (c *Client) TryProjection(ctx context.Context, definition []byte, o TryOptions) ([]Row, Attempt, error) {
	v := url.Values{"timeout": {cmp.Or(o.For, 500*time.Millisecond).String()}}
	if o.Events > 0 {
		v.Set("events", strconv.Itoa(o.Events))
	}
	if o.Prefix != "" {
		v.Set("prefix", o.Prefix)
	}
	r := c.read("/v1/projections/try", &ReadOptions{After: o.After, Limit: o.Limit}, v)
	r.method = http.MethodPost
	r.body = append([]byte{}, definition...)
	r.limit = o.For + c.cfg.AttemptTimeout
	form, err := fetch[struct {
		Rows []rowForm `json:"rows"`
		Attempt
	}](ctx, c, r)
	rows := make([]Row, len(form.Rows))
	for i := range rows {
		rows[i] = form.Rows[i].row()
		rows[i].AsOf = form.Through
	}
	return rows, form.Attempt, err
}

// DeleteProjection deletes a projection with its rows and guards. If the projection does not exist, the error satisfies
// [IsNotFound]. Before cluster version 13, that can also mean that an earlier attempt of this call deleted it.
func (c *Client) DeleteProjection(ctx context.Context, name string) error {
	_, err := c.do(ctx, change(http.MethodDelete, projectionPath(name), nil))
	return explainUnknown(err, "the projection was deleted; it is safe to retry")
}

// Projections returns the status of all projections, sorted by name.
func (c *Client) Projections(ctx context.Context) ([]Projection, error) {
	all, err := fetch[struct {
		Projections []Projection `json:"projections"`
	}](ctx, c, c.read("/v1/projections", &ReadOptions{}, nil))
	return all.Projections, err
}

// Projection returns the status of one projection.
func (c *Client) Projection(ctx context.Context, name string) (Projection, error) {
	return fetch[Projection](ctx, c, c.read(projectionPath(name), &ReadOptions{}, nil))
}

// ProjectionProgress is like [Client.Projection], but also sets SlowestVoter and UnreachableVoters for a generation that
// is being built. The node queries the other voters, which takes up to two seconds if one hangs. Nodes before release 0.10
// report only their own progress.
func (c *Client) ProjectionProgress(ctx context.Context, name string) (Projection, error) {
	r := c.read(projectionPath(name), &ReadOptions{}, url.Values{"voters": {"true"}})
	r.limit = votersTime + c.cfg.AttemptTimeout
	p, err := fetch[Projection](ctx, c, r)
	if codeOf(err) == CodeInvalidRequest { // an older node rejects the parameter
		return c.Projection(ctx, name)
	}
	return p, err
}

// votersTime is how long a node may wait for the progress of the other voters.
const votersTime = 2 * time.Second

// buildPause returns the pause before the next poll of a build. It is 3 % of the time waited, within limits, so that polling
// adds little to a build of any length.
func buildPause(waited time.Duration) time.Duration {
	return min(max(waited/100*3, 20*time.Millisecond), time.Second)
}

// WaitLive blocks until a generation of a projection is live, meaning that its rows can be read and its guards are
// enforced. A generation is one build of the projection; [Client.DefineProjection] returns its number. WaitLive polls
// the status and passes it to the callback each, if that is non-nil. It fails if the projection is deleted, if
// another definition replaces this one, or if an event prevents it from going live (Projection.Blocked). A rebuild of
// the same definition, as after an erasure, counts as the same generation. So does the live generation if it has that
// definition and the rebuild is dropped. If nodes discard the definition, the error is [ErrReleaseAbandoned].
func (c *Client) WaitLive(ctx context.Context, name string, generation uint64, each func(*Projection)) error {
	start := time.Now()
	for {
		r := c.read(projectionPath(name), &ReadOptions{}, nil)
		r.header = map[string]string{headerAwaited: strconv.FormatUint(generation, 10)}
		p, err := fetch[Projection](ctx, c, r)
		if err != nil {
			return err
		}
		found := &p
		if !continues(&p, generation) && p.Next != nil {
			found = p.Next
		}
		if w := found.Withdrawn; w != nil && w.Generation == generation {
			return fmt.Errorf("projection %q keeps its old definition: the event at position %d may belong to any row, so the new guards would refuse every append; "+
				"change the definition so that the event has a key, or null if it belongs to no row", name, w.BlockedBy)
		}
		if !continues(found, generation) {
			if a := p.Abandoned; a != nil && a.Generation <= generation {
				return fmt.Errorf("projection %q keeps its old definition, because %w: %s", name, ErrReleaseAbandoned, a.Reason)
			}
			return fmt.Errorf("projection %q has a new definition: its generation is %d now, not %d", name, found.Generation, generation)
		}
		if each != nil {
			each(found)
		}
		if found.State == StateLive {
			return nil
		}
		if b := found.Blocked; b != nil {
			return fmt.Errorf("projection %q does not go live: the event at position %d may belong to any row, so the guards would refuse every append: %s; "+
				"change the definition so that the event has a key, or null if it belongs to no row", name, b.Position, b.Reason)
		}
		if sleep(ctx, buildPause(time.Since(start))) != nil {
			return fmt.Errorf("projection %q is built to %.0f %%: %w", name, 100*found.Progress, ctx.Err())
		}
	}
}

// continues reports whether p is the awaited generation, or another build of the same definition that stands for it.
func continues(p *Projection, generation uint64) bool {
	if p.Awaited != nil {
		return *p.Awaited
	}
	return cmp.Or(p.Defined, p.Generation) <= generation && generation <= p.Generation
}

// withOptions appends a query string to path, unless it is empty.
func withOptions(path string, query url.Values) string {
	if len(query) == 0 {
		return path
	}
	return path + "?" + query.Encode()
}

func projectionPath(name string) string { return "/v1/projections/" + url.PathEscape(name) }
