package signin_test

import (
	"testing"
	"time"

	"cairn/event"
	"cairn/feature/signin"
	"cairn/feature/signin/signintest"
)

func TestCheckProvider(t *testing.T) {
	const issuer = "https://login.example"
	for _, test := range []struct {
		p    event.Provider
		want string
	}{
		{event.Provider{Name: "co", Issuer: issuer, ClientID: "c"}, ""},
		{event.Provider{Name: "co", Issuer: "http://localhost:8080/realm", ClientID: "c"}, ""},
		{event.Provider{Name: "co", Issuer: "http://[::1]", Audiences: []string{"a"}, Keys: "{}"}, ""},
		{event.Provider{Name: "Co:", Issuer: issuer, ClientID: "c"}, "name: "},
		{event.Provider{Name: "co", Issuer: "http://login.example", ClientID: "c"}, "issuer: "},
		{event.Provider{Name: "co", Issuer: "login.example", ClientID: "c"}, "issuer: "},
		{event.Provider{Name: "co", Issuer: issuer}, "needs a client_id or audiences"},
		{event.Provider{Name: "co", Issuer: issuer, Audiences: []string{""}}, "audiences: "},
		{event.Provider{Name: "co", Issuer: issuer, ClientID: "c", Keys: "{}"}, "keys: "},
		{event.Provider{Name: "co", Issuer: issuer, ClientID: "c", CA: "text"}, "ca: "},
	} {
		checkError(t, signin.CheckProvider(&test.p), test.want)
	}
}

func TestRead_Faults(t *testing.T) {
	p := signintest.Start(t, time.Now)
	for want, settings := range map[string]event.Provider{
		"certificate":              {Issuer: p.Issuer},
		"404":                      {Issuer: p.Issuer + "/other", CA: p.CA},
		"did not match":            {Issuer: p.Issuer + "/", CA: p.CA},
		"invalid JSON Web Key Set": {Keys: "text"},
		"no public key":            {Keys: `{"keys":[{"kty":"oct","k":"AAAA"}]}`},
	} {
		_, err := signin.Read(t.Context(), &settings)
		checkError(t, err, want)
	}
}
