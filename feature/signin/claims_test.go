package signin_test

import (
	"fmt"
	"strings"
	"testing"

	"cairn/event"
	"cairn/feature/signin"
	"cairn/feature/signin/signintest"
)

func TestClaims_PickRole(t *testing.T) {
	inCompany(t, func(t *testing.T, c *company) {
		for i, test := range []struct {
			asks    string
			has     claims
			refusal string // empty if the role matches
		}{
			{"team=a", claims{"team": "a"}, ""},
			{"team=a", claims{"team": []string{"b", "a"}}, ""},
			{"team=a", claims{"team": []string{"A", "ab"}}, "team is A, ab"},
			{"team=a", claims{"team": claims{"a": "a"}}, "team is missing"},
			{"team=cn=a,dc=example", claims{"team": "cn=a,dc=example"}, ""},
			{"id=9007199254740993", claims{"id": int64(9007199254740993)}, ""},
			{"id=9007199254740993", claims{"id": int64(9007199254740992)}, "id is 9007199254740992"},
			{"admin=true", claims{"admin": true}, ""},
			{"admin=true", claims{"admin": false}, "admin is false"},
			{"realm_access.roles=a", claims{"realm_access": claims{"roles": []string{"a"}}}, ""},
			{"https://example.com/roles=a", claims{"https://example.com/roles": []string{"a"}}, ""},
			{"kubernetes.io.serviceaccount.name=a", claims{"kubernetes.io": claims{"serviceaccount": claims{"name": "a"}}}, ""},
			{"team=a site=b", claims{"team": "a", "site": "b"}, ""},
			{"team=a site=b", claims{"team": "a"}, "team is a; site is missing"},
			{"email=a@example.com", claims{"email": "a@example.com", "email_verified": true}, ""},
			{"email=a@example.com", claims{"email": "a@example.com", "email_verified": "true"}, ""},
			{"email=a@example.com", claims{"email": "a@example.com", "email_verified": false}, "email is missing or not verified"},
			{"email=a@example.com", claims{"email": "a@example.com"}, "email is missing or not verified"},
		} {
			role := fmt.Sprint("role-", i)
			c.role(role, strings.Fields(test.asks)...)
			if jwt := c.JWT("ann", test.has); test.refusal == "" {
				c.check(jwt, letIn, "<co:ann "+role+">")
			} else {
				c.check(jwt, refused, test.refusal)
			}
			c.revoke(role)
		}
	})
}

func TestClaims_NameUser(t *testing.T) {
	inCompany(t, func(t *testing.T, c *company) {
		c.add(event.TypeTokenCreated, event.TokenCreated{Name: "co:taken", Hash: []byte("taken")})
		c.role("boss", "email=ann@example.com")
		mail := func(subject string, verified bool) string {
			return c.JWT(subject, claims{"groups": "staff", "email": "ann@example.com", "email_verified": verified})
		}
		c.check(mail("1", false), letIn, "<co:1 staff>")
		c.check(mail("2", true), letIn, "<co:ann@example.com staff boss>")
		c.check(mail("3", true), letIn, "<co:ann@example.com~")
		c.revoke("co:ann@example.com")
		c.check(mail("4", true), letIn, "<co:ann@example.com~")
		c.check(mail("1", true), letIn, "<co:1 staff boss>") // a user keeps the name from their first sign-in
		c.check(c.staff("taken"), letIn, "<co:taken~")
		c.check(c.staff(strings.Repeat("long", 50)), letIn, "<co:")

		c.set(event.Provider{ClientID: signintest.ClientID, NameClaim: "login"})
		c.check(c.JWT("5", claims{"groups": "staff", "login": "bob"}), letIn, "<co:bob staff>")
		c.check(mail("6", true), letIn, "<co:6 staff boss>")
	})
}

// checkError checks that err contains want, or is nil if want is empty.
func checkError(t *testing.T, err error, want string) {
	t.Helper()
	if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want %q", err, want)
	}
}

func TestCheckRole(t *testing.T) {
	checkError(t, signin.CheckRole(event.Role{}), "")
	checkError(t, signin.CheckRole(event.Role{Claims: []string{"a=b"}}), "need a provider")
	for asks, want := range map[string]string{
		"a=b c.d=e=f":                   "",
		"":                              "must specify which users get the permissions",
		"a=b c":                         "claims[1]: must be a name and a value",
		"=b":                            "must be a name and a value",
		"email=*@example.com":           "must have an exact value",
		"a=" + strings.Repeat("b", 511): "512",
	} {
		checkError(t, signin.CheckRole(event.Role{Provider: "co", Claims: strings.Fields(asks)}), want)
	}
}
