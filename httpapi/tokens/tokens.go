package tokens

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"cairn/client/api"
	"cairn/event"
	"cairn/feature/signin"
	"cairn/fsm"
	"cairn/fsm/access"
	"cairn/httpapi/request"
)

// maxToken is the maximum body size of a token or provider request, in bytes.
const maxToken = 128 << 10

func (s *Service) tokenOf(c *access.Caller) api.Token {
	registry := s.Reads.Access()
	t := api.Token{
		Name: c.Name, Number: c.Number, Rights: c.Rights, Limit: registry.Limit(c.Number), Role: c.Role, User: c.IsUser || c.User != 0,
		MadeBy: registry.Name(c.Maker), Created: c.Created, Expires: c.Expires,
	}
	for _, role := range c.Roles {
		t.Roles = append(t.Roles, registry.Name(role))
	}
	if !t.User {
		t.Warnings = access.Warnings(&c.Rights)
	}
	return t
}

// createToken handles POST /v1/tokens.
func (s *Service) createToken(x *request.Exchange) error {
	t, err := readToken(x)
	if err != nil {
		return err
	}
	ctx := x.Within(request.AppendTimeout)
	if err := s.Confirmed(ctx, func() error { return s.checkVersion(&t) }); err != nil {
		return err
	}
	if err := s.checkOverlap(ctx, t.Tenants); err != nil {
		return err
	}
	if t, err = s.makeToken(ctx, t); err != nil {
		return s.ChangeError(err)
	}
	x.SetPosition(max(s.Applied(), t.Number))
	return x.AnswerJSON(http.StatusCreated, &t)
}

// repeatCreation rejects a repeated call, because the log has only the hash of the token's secret.
func repeatCreation(_ *request.Exchange, earlier request.Earlier) error {
	return request.Problemf(api.CodeIDReused, "an earlier request with this Idempotency-Key has created token number %d, whose secret cannot be "+
		"shown again: revoke it, and create another with a new key", earlier.Result)
}

// checkVersion rejects permissions and limits that the cluster version does not support, because older nodes may still
// be running.
func (s *Service) checkVersion(t *api.Token) error {
	rights := &t.Rights
	feature := ""
	version := uint32(0)
	if rights.Backup || len(rights.Work) > 0 {
		feature, version = "the backup and work permissions", event.ClusterVersionBackup
	}
	if access.NamesTypes(rights) {
		feature, version = "permissions that name a type, such as 'order-*:OrderPlaced',", event.ClusterVersionTypeRights
	}
	if len(rights.Delete) > 0 {
		feature, version = "permissions to delete streams", event.ClusterVersionDeletions
	}
	if len(rights.Define) > 0 || rights.Metrics {
		feature, version = "the define and metrics permissions", event.ClusterVersionTeams
	}
	if t.Limit != (event.Limit{}) {
		feature, version = "limits of tokens", event.ClusterVersionTeams
	}
	if t.Provider != "" {
		feature, version = "roles", event.ClusterVersionSignIn
	}
	if access.NamesKeys(rights) {
		feature, version = "permissions for a key prefix, such as 'tasks:acme.*',", event.ClusterVersionTenants
	}
	if len(rights.Tenants) > 0 {
		feature, version = "tokens for tenants", event.ClusterVersionTenantTokens
	}
	return s.needVersion(feature, version)
}

// needVersion returns an error if the cluster version is below needs. what names the feature in the message.
func (s *Service) needVersion(what string, needs uint32) error {
	version := s.Reads.ClusterVersion()
	if version >= needs {
		return nil
	}
	return &fsm.RefusedError{Reason: fmt.Sprintf("%s need cluster version %d, and this cluster has version %d. "+
		"The version increases an hour after all nodes are upgraded, or immediately with 'cairn cluster upgrade'", what, needs, version)}
}

// makeToken creates a token, and returns it with its number and secret once it is committed.
func (s *Service) makeToken(ctx context.Context, t api.Token) (api.Token, error) {
	secret := access.NewSecret()
	o, err := s.Change(ctx, event.StreamAccess, event.TypeTokenCreated, event.TokenCreated{
		Name:    t.Name,
		Hash:    secret.Hash(),
		Rights:  t.Rights,
		Expires: t.Expires,
		Limit:   t.Limit,
		Role:    t.Role,
	})
	if err != nil {
		return t, err
	}
	t.Number = o.First
	t.Created = time.Unix(0, o.Time).UTC()
	t.MadeBy = access.Of(ctx).Name
	if t.Provider == "" {
		t.Secret = secret.Token(o.First)
	}
	return t, nil
}

// readFields decodes a JSON object body into fields, whose values are pointers or decoding functions.
func readFields(x *request.Exchange, fields map[string]any) error {
	body, err := x.Body.ReadJSON(maxToken)
	if err != nil {
		return err
	}
	defer body.Release()
	err = event.DecodeObject(body.B, func(name string, d *event.Decoder) error {
		switch to := fields[name].(type) {
		case *string:
			return d.Text(to)
		case *[]string:
			return d.Texts(to, access.MaxPatterns)
		case *bool:
			return d.Bool(to)
		case *uint32:
			return d.Uint32(to)
		case func(*event.Decoder) error:
			return to(d)
		}
		return event.ErrUnknownMember
	})
	if err != nil {
		return request.RequestError(err)
	}
	return nil
}

// readToken reads and validates the token in the request body.
func readToken(x *request.Exchange) (t api.Token, err error) {
	err = readFields(x, map[string]any{
		"name": &t.Name, "rate": &t.Rate, "paused": &t.Paused, "provider": &t.Provider, "claims": &t.Claims,
		"read": &t.Read, "append": &t.Append, "projections": &t.Projections, "work": &t.Work, "delete": &t.Delete, "define": &t.Define,
		"metrics": &t.Metrics, "condition": &t.Condition, "backup": &t.Backup, "admin": &t.Admin, "tenants": &t.Tenants,
		"expires": func(d *event.Decoder) error {
			var text string
			if err := d.Text(&text); err != nil {
				return err
			}
			ns, err := event.ParseTime(text)
			if err != nil {
				return err
			}
			t.Expires = time.Unix(0, ns).UTC()
			if !t.Expires.After(x.Node.ClusterTime()) {
				return errors.New("is in the past")
			}
			return nil
		},
	})
	if err != nil {
		return t, err
	}

	access.GrantTenants(&t.Rights)
	if err := cmp.Or(access.CheckName(t.Name), access.Check(&t.Rights), signin.CheckRole(t.Role)); err != nil {
		return t, request.RequestError(err)
	}
	return t, nil
}

// listTokens handles GET /v1/tokens.
func (s *Service) listTokens(x *request.Exchange) error {
	p := x.Params()
	after := p.Number("after", 0, 0, request.MaxNumber)
	limit := p.ListLimit()
	if _, err := x.AwaitRead(p); err != nil {
		return err
	}
	return x.AnswerList(ListTokensJson{}, limit, func(add request.AddItem) error {
		for _, c := range s.Reads.Access().Callers() {
			if c.Number <= after {
				continue
			}
			if err := add(s.tokenOf(c), strconv.FormatUint(c.Number, 10)); err != nil {
				return err
			}
		}
		return nil
	})
}

// named looks up the token named in the URL path after a read barrier.
func (s *Service) named(ctx context.Context, x *request.Exchange) (*access.Caller, error) {
	name, err := x.PathText("name")
	if err != nil {
		return nil, err
	}
	if err := s.AwaitCurrent(ctx); err != nil {
		return nil, s.ChangeError(err)
	}
	c := s.Reads.Access().Find(name)
	if c == nil {
		return nil, request.Problemf(api.CodeNotFound, "there is no token %q", request.Clip(name))
	}
	return c, nil
}

// revokeToken handles DELETE /v1/tokens/{name}.
func (s *Service) revokeToken(x *request.Exchange) error {
	params := x.Params()
	listMade := params.Flag("made")
	if params.Err != nil {
		return params.Err
	}
	ctx := x.Within(request.AppendTimeout)
	c, err := s.named(ctx, x)
	if err != nil {
		return err
	}

	if _, err := s.Change(ctx, event.StreamAccess, event.TypeTokenRevoked, event.TokenRevoked{Number: c.Number}); err != nil {
		return s.ChangeError(err)
	}
	return s.answerRevoked(x, c.Name, listMade)
}

// repeatRevocation responds to a repeated call.
func (s *Service) repeatRevocation(x *request.Exchange, _ request.Earlier) error {
	name, err := x.PathText("name")
	if err != nil {
		return err
	}
	return s.answerRevoked(x, name, x.Params().Flag("made"))
}

// answerRevoked responds to the revocation of a token, optionally with the valid tokens that it has made.
func (s *Service) answerRevoked(x *request.Exchange, name string, listMade bool) error {
	x.SetPosition(s.Applied())
	if !listMade {
		return x.AnswerNothing()
	}

	response := api.Revoked{Made: []api.Token{}}
	for _, made := range s.Reads.Access().MadeBy(name, s.ClusterTime()) {
		response.Made = append(response.Made, s.tokenOf(made))
	}
	return x.AnswerJSON(http.StatusOK, &response)
}

// whoAmI handles GET /v1/whoami. It validates a supplied token even while authentication is off, so that clients can
// check their permissions in advance.
func (s *Service) whoAmI(x *request.Exchange) error {
	who := api.Identity{Required: s.RequiresTokens()}
	if x.Caller.Number == 0 && len(x.Request.Header["Authorization"]) > 0 {
		token, err := request.Bearer(x.Request.Header["Authorization"])
		if err != nil {
			return err
		}
		x.Caller, err = s.CallerOf(x.Request.Context(), token)
		if err != nil {
			return err
		}
	}
	if x.Caller.Number != 0 {
		who.Token = s.tokenOf(x.Caller)
	}
	return x.AnswerJSON(http.StatusOK, &who)
}
