package signin

import (
	"slices"
	"strings"

	"cairn/fsm/access"
)

// checkRecipient verifies that a JWT with the given audiences is meant to authenticate at this cluster.
//
// Any client may obtain an access token for the cluster (RFC 9068, section 4), but an ID token must have been issued
// to the cluster's own client (OpenID Connect Core, section 3.1.3.7). Many providers do not mark their access tokens,
// so every JWT for one of p.Audiences counts as one.
func (t *jwt) checkRecipient(p *access.Provider, audiences []string) error {
	const advice = "sign in with 'cairn login'; if this is a service's JWT, add its audience with 'cairn token provider set --audience'"
	typ := strings.TrimPrefix(strings.ToLower(t.header.Type), "application/")
	switch {
	case typ == "logout+jwt" || typ == "secevent+jwt":
		return refuse("the JWT has the type %q, so it is neither an ID token nor an access token", typ)
	case slices.ContainsFunc(audiences, func(a string) bool { return slices.Contains(p.Audiences, a) }):
		return nil
	case p.ClientID == "" || !slices.Contains(audiences, p.ClientID):
		return refuse("the JWT has the audience %.100q, which is not one of the provider %q here", audiences, p.Name)
	case typ == "at+jwt" || t.claim("typ") == "Bearer": // Keycloak marks access tokens in the payload
		return nil
	case t.claim("azp") == p.ClientID: // the provider added any other audiences for this client, so they are trusted
		return nil
	case t.claim("azp") != "":
		return refuse("the JWT was issued to the client %.100q (azp), not to %q: %s", t.claim("azp"), p.ClientID, advice)
	}
	for _, audience := range audiences {
		if audience != p.ClientID {
			return refuse("the JWT also has the untrusted audience %.100q, and no azp claim that names its client: %s", audience, advice)
		}
	}
	return nil
}
