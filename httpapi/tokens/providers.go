package tokens

import (
	"errors"
	"net/http"

	"cairn/client/api"
	"cairn/event"
	"cairn/feature/signin"
	"cairn/fsm/access"
	"cairn/httpapi/request"
)

// listProviders handles GET /v1/providers.
func (s *Service) listProviders(x *request.Exchange) error {
	p := x.Params()
	after, limit := p.Text("after"), p.ListLimit()
	if _, err := x.AwaitRead(p); err != nil {
		return err
	}
	return request.AnswerSorted(x, api.Providers{}, after, limit, s.Reads.Access().Providers(), func(p *access.Provider) (any, string) {
		return &p.Provider, p.Name
	})
}

// setProvider handles POST /v1/providers.
func (s *Service) setProvider(x *request.Exchange) error {
	var set event.ProviderSet
	err := readFields(x, map[string]any{
		"name": &set.Name, "issuer": &set.Issuer, "client_id": &set.ClientID, "audiences": &set.Audiences, "scopes": &set.Scopes,
		"name_claim": &set.NameClaim, "ca": &set.CA, "keys": &set.Keys,
	})
	if err != nil {
		return err
	}
	if err := signin.CheckProvider(&set.Provider); err != nil {
		return request.RequestError(err)
	}
	ctx := x.Within(request.AppendTimeout)
	if err := s.Confirmed(ctx, func() error { return s.needVersion("providers", event.ClusterVersionSignIn) }); err != nil {
		return err
	}
	if set.Published, err = signin.Read(ctx, &set.Provider); err != nil {
		return request.Problemf(api.CodeInvalidRequest, "%v", err)
	}
	return s.AnswerChange(ctx, x, event.StreamAccess, event.TypeProviderSet, set)
}

// removeProvider handles DELETE /v1/providers/{name}.
func (s *Service) removeProvider(x *request.Exchange) error {
	name, err := x.PathText("name")
	if err != nil {
		return err
	}
	ctx := x.Within(request.AppendTimeout)
	if err := s.AwaitCurrent(ctx); err != nil {
		return s.ChangeError(err)
	}
	if s.Reads.Access().Provider(name) == nil {
		return request.Problemf(api.CodeNotFound, "there is no provider %q", request.Clip(name))
	}
	return s.AnswerChange(ctx, x, event.StreamAccess, event.TypeProviderRemoved, event.ProviderRemoved{Name: name})
}

// admitUser handles POST /v1/tokens/{name}/admit.
func (s *Service) admitUser(x *request.Exchange) error {
	name, err := x.PathText("name")
	if err != nil {
		return err
	}
	ctx := x.Within(request.AppendTimeout)
	if err := s.AwaitCurrent(ctx); err != nil {
		return s.ChangeError(err)
	}
	checked := s.Applied()
	registry := s.Reads.Access()
	subject := registry.RevokedUser(name)
	if subject == nil {
		return request.Problemf(api.CodeNotFound, "there is no revoked user %q", request.Clip(name))
	}
	user := event.UserAdded{Name: signin.FreeName(name, subject, registry), Subject: subject, Checked: checked}
	return s.AnswerChange(ctx, x, event.StreamAccess, event.TypeUserAdded, user)
}

// howToSignIn handles GET /v1/sign-in.
func (s *Service) howToSignIn(x *request.Exchange) error {
	list := api.SignIn{Providers: []api.SignInProvider{}}
	for _, p := range s.Reads.Access().Providers() {
		if p.ClientID != "" {
			list.Providers = append(list.Providers, signin.ForPeople(p))
		}
	}
	return x.AnswerJSON(http.StatusOK, &list)
}

// signIn handles POST /v1/sign-in.
func (s *Service) signIn(x *request.Exchange) error {
	var r api.SignInRequest
	err := readFields(x, map[string]any{
		"provider": &r.Provider, "code": &r.Code, "code_verifier": &r.Verifier, "redirect_uri": &r.RedirectURI, "refresh_token": &r.Refresh,
	})
	if err != nil {
		return err
	}
	p := s.Reads.Access().Provider(r.Provider)
	switch {
	case (r.Code == "") == (r.Refresh == ""):
		return request.Problemf(api.CodeInvalidRequest, "body: must have either code or refresh_token")
	case p == nil || p.ClientID == "":
		return request.Problemf(api.CodeNotFound, "there is no provider %q for interactive sign-in", request.Clip(r.Provider))
	case !s.signIns.Allow():
		return request.Problemf(api.CodeOverloaded, "too many sign-in requests on this node; try again")
	}
	var session api.Session
	flow := signin.Flow(signin.ForPeople(p))
	if r.Code != "" {
		session, err = flow.Exchange(x.Request.Context(), r.Code, r.Verifier, r.RedirectURI)
	} else {
		session, err = flow.Renew(x.Request.Context(), r.Refresh)
	}
	switch {
	case errors.As(err, new(*signin.RefusedError)):
		return request.Problemf(api.CodeUnauthenticated, "%v", err)
	case err != nil:
		return request.Problemf(api.CodeTimeout, "%v", err)
	}
	return x.AnswerJSON(http.StatusOK, &session)
}
