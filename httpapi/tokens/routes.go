package tokens

import "cairn/httpapi/request"

// Routes returns the routes of this package.
func (s *Service) Routes() []request.Route {
	return []request.Route{
		{
			Method: "GET", Path: "/v1/tokens", Handle: s.listTokens, Authorize: request.MayAdminister, Traits: request.TakesParams | request.AlwaysToken,
			ID: "listTokens", Summary: "List active tokens",
			Description: "Requires the `admin` permission, even while authentication is off.",
			Params:      request.Lists(),
			Responses:   []request.Response{{Status: 200, Form: "ListTokensJson", Text: "The tokens, in order of creation."}},
		},
		{
			Method: "POST", Path: "/v1/tokens", Handle: s.createToken, Authorize: request.MayAdminister, Traits: request.Writes | request.AlwaysToken,
			Repeat: repeatCreation,
			ID:     "createToken", Summary: "Create a token",
			Description: "Requires the `admin` permission, even while authentication is off. Create the first token with the cluster secret: `cairn " +
				"token create --secret-file FILE`.",
			Body:      "NewToken",
			Responses: []request.Response{{Status: 201, Form: "CreatedToken", Text: "The token. Its secret cannot be retrieved again, because the log stores only a hash."}},
		},
		{
			Method: "DELETE", Path: "/v1/tokens/{name}", Handle: s.revokeToken, Authorize: request.MayAdminister, Traits: request.TakesParams | request.Writes | request.AlwaysToken,
			Repeat: s.repeatRevocation,
			ID:     "revokeToken", Summary: "Revoke a token",
			Description: "Subscriptions and streaming appends that use the token are closed. A revoked user cannot sign in again until an admin readmits them.",
			Params:      []request.Param{{Name: "made", Form: "bool default=false", Text: "List the tokens that this token created. They remain valid."}},
			Responses: []request.Response{
				{Status: 200, Form: "Revoked", Text: "The token is permanently revoked. Returned with `made=true`."},
				{Status: 204, Text: "The token is permanently revoked."},
			},
		},
		{
			Method: "POST", Path: "/v1/tokens/{name}/admit", Handle: s.admitUser, Authorize: request.MayAdminister, Traits: request.Writes | request.AlwaysToken,
			Repeat: request.RepeatNothing,
			ID:     "admitUser", Summary: "Let a revoked user sign in again",
			Responses: []request.Response{{Status: 204, Text: "The user regains the permissions of their roles."}},
		},
		{
			Method: "POST", Path: "/v1/tokens/{name}/limit", Handle: s.limitToken, Authorize: request.MayAdminister, Traits: request.Writes | request.AlwaysToken,
			Repeat: s.repeatLimit,
			ID:     "limitToken", Summary: "Rate-limit, pause or resume a token",
			Description: "Requires cluster version 7. Callers that use the cluster secret are never limited.",
			Body:        "LimitChange",
			Responses:   []request.Response{{Status: 200, Form: "Token", Text: "The token with its updated limit."}},
		},
		{
			Method: "GET", Path: "/v1/providers", Handle: s.listProviders, Authorize: request.MayAdminister, Traits: request.TakesParams | request.AlwaysToken,
			ID: "listProviders", Summary: "List OpenID Connect providers",
			Params:    request.Lists(),
			Responses: []request.Response{{Status: 200, Form: "Providers", Text: "The providers, ordered by name."}},
		},
		{
			Method: "POST", Path: "/v1/providers", Handle: s.setProvider, Authorize: request.MayAdminister, Traits: request.Writes | request.AlwaysToken,
			Repeat: request.RepeatNothing,
			ID:     "setProvider", Summary: "Add or replace an OpenID Connect provider",
			Description: "The node first fetches the provider's keys. Clients can then send the provider's JWTs as bearer tokens, and get the " +
				"permissions of the roles whose claims they match. Requires cluster version 7.",
			Body:      "Provider",
			Responses: []request.Response{{Status: 204, Text: "The provider is stored."}},
		},
		{
			Method: "DELETE", Path: "/v1/providers/{name}", Handle: s.removeProvider, Authorize: request.MayAdminister, Traits: request.Writes | request.AlwaysToken,
			Repeat: request.RepeatNothing,
			ID:     "removeProvider", Summary: "Remove an OpenID Connect provider",
			Description: "Its roles must be revoked first.",
			Responses:   []request.Response{{Status: 204, Text: "The provider is removed."}},
		},
		{
			Method: "GET", Path: "/v1/sign-in", Handle: s.howToSignIn, Traits: request.NoToken,
			ID: "howToSignIn", Summary: "List the providers for interactive sign-in",
			Responses: []request.Response{{Status: 200, Form: "SignIn", Text: "The providers that have a client ID.", Headers: "- Cairn-Node"}},
		},
		{
			Method: "POST", Path: "/v1/sign-in", Handle: s.signIn, Traits: request.NoToken,
			ID: "signIn", Summary: "Get a session from a provider",
			Description: "The node forwards the request to the provider, which a web page may be unable to call directly. The node stores nothing.",
			Body:        "SignInRequest",
			Responses:   []request.Response{{Status: 200, Form: "Session", Text: "The session issued by the provider.", Headers: "- Cairn-Node"}},
		},
		{
			Method: "GET", Path: "/v1/whoami", Handle: s.whoAmI,
			ID: "whoAmI", Summary: "Get the caller's identity",
			Responses: []request.Response{{Status: 200, Form: "Identity", Text: "The caller's token, and whether authentication is required.", Headers: "- Cairn-Node"}},
		},
	}
}
