package client

import (
	"context"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"cairn/client/api"
)

// RegisterSchema registers the next schema version of an event type and waits until it is active. registration is a
// JSON document, described in docs/schemas.md. The call is idempotent; created is false if the same schema was already
// registered.
//
// Errors:
//   - [IsBadDefinition]: the schema is invalid, and the *[Problem] locates the error. This includes a schema that would
//     make rows of projections with guards fail; [Client.ForceSchema] overrides that check.
//   - [IsSchemaConflict]: number is not the next version. [Problem].Newest is the latest version.
//   - [ErrReleaseAbandoned]: the check of the whole log found a fault after the request had returned. Nothing was changed.
//   - *[SchemaPendingError]: the schema is submitted, but ctx was done before it became active.
func (c *Client) RegisterSchema(ctx context.Context, typ string, number uint32, registration []byte) (created bool, err error) {
	return c.RegisterSchemaWith(ctx, typ, number, registration, SchemaOptions{})
}

// ForceSchema is like [Client.RegisterSchema], but accepts a schema that makes projection rows fail. If such a
// projection has guards, further appends that affect those rows are rejected.
func (c *Client) ForceSchema(ctx context.Context, typ string, number uint32, registration []byte) (created bool, err error) {
	return c.RegisterSchemaWith(ctx, typ, number, registration, SchemaOptions{StopRows: true})
}

// TrySchema is a dry run of [Client.RegisterSchema] and returns the same errors. It reports how the schema would affect
// stored events, projections, and the clients that append events of this type.
func (c *Client) TrySchema(ctx context.Context, typ string, number uint32, registration []byte) (SchemaTrial, error) {
	r := putDocument(schemaPath(typ, number)+"?dry_run=true", registration)
	r.write = false
	return fetch[SchemaTrial](ctx, c, r)
}

// SchemaOptions lists the risks that [Client.RegisterSchemaWith] accepts.
type SchemaOptions struct {
	// StopRows has the effect of [Client.ForceSchema].
	StopRows bool
	// DropDeleted names the projections that may lose the effects of deleted events that the schema cannot convert. Such
	// a schema otherwise fails with [CodeDropsDeleted].
	DropDeleted []string
}

// RegisterSchemaWith is like [Client.RegisterSchema], with options.
func (c *Client) RegisterSchemaWith(ctx context.Context, typ string, number uint32, registration []byte, o SchemaOptions) (created bool, err error) {
	query := url.Values{}
	if o.StopRows {
		query.Set("stop_rows", "true")
	}
	if len(o.DropDeleted) > 0 {
		query.Set("drop_deleted", strings.Join(o.DropDeleted, ","))
	}
	a, err := c.do(ctx, putDocument(withOptions(schemaPath(typ, number), query), registration))
	if err != nil {
		return false, explainUnknown(err, "the schema was registered; it is safe to retry")
	}
	var form struct {
		Created bool   `json:"created"`
		Release uint64 `json:"release"`
	}
	err = a.decode(&form)
	if err == nil && a.status == http.StatusAccepted {
		err = c.waitSchema(ctx, typ, number, form.Release)
	}
	return form.Created, err
}

// SchemaPendingError reports that a schema was registered but the caller stopped waiting before it became active. Nodes
// continue, and may still abandon it. Repeat the call to learn the outcome.
type SchemaPendingError struct {
	Type   string
	Number uint32
	Err    error // why the wait was aborted
}

func (e *SchemaPendingError) Error() string {
	return fmt.Sprintf("schema %d of type %q is registered, but is not active until the projections that use the type have been rebuilt: %v",
		e.Number, e.Type, e.Err)
}

func (e *SchemaPendingError) Unwrap() error { return e.Err }

// waitSchema polls until a schema version is active, which may require projections to be rebuilt first. release is 0 if
// the node has named none.
func (c *Client) waitSchema(ctx context.Context, typ string, number uint32, release uint64) error {
	if release > 0 {
		_, err := c.WaitRelease(ctx, api.ReleaseStatus{ID: release, State: api.StateBuilding})
		if err != nil && !errors.Is(err, ErrReleaseAbandoned) {
			return &SchemaPendingError{typ, number, err}
		}
		return err
	}
	start := time.Now()
	for {
		types, err := c.Types(ctx)
		if err != nil {
			return &SchemaPendingError{typ, number, err}
		}
		if slices.ContainsFunc(types, func(t TypeSchemas) bool { return t.Type == typ && t.Newest >= number }) {
			return nil
		}
		if !slices.ContainsFunc(types, func(t TypeSchemas) bool { return t.Type == typ && t.Pending >= number }) {
			return fmt.Errorf("schema %d of type %q is not registered, because %w: stream $types has the reason", number, typ, ErrReleaseAbandoned)
		}
		if sleep(ctx, buildPause(time.Since(start))) != nil {
			return &SchemaPendingError{typ, number, ctx.Err()}
		}
	}
}

// Schema returns one schema version of an event type, in the format that [Client.RegisterSchema] accepts. If it does
// not exist, the error satisfies [IsNotFound].
func (c *Client) Schema(ctx context.Context, typ string, number uint32) (jsontext.Value, error) {
	return fetch[jsontext.Value](ctx, c, c.read(schemaPath(typ, number), &ReadOptions{}, nil))
}

// Types returns the event types that have schemas, sorted by name.
func (c *Client) Types(ctx context.Context) ([]TypeSchemas, error) {
	all, err := fetch[struct {
		Types []TypeSchemas `json:"types"`
	}](ctx, c, c.read("/v1/types", &ReadOptions{}, nil))
	return all.Types, err
}

// IsSchemaConflict reports whether a schema was rejected because its version is not the next in sequence.
func IsSchemaConflict(err error) bool { return codeOf(err) == CodeSchemaConflict }

func schemaPath(typ string, number uint32) string {
	return "/v1/types/" + url.PathEscape(typ) + "/schemas/" + strconv.FormatUint(uint64(number), 10)
}
