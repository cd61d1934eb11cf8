package signin_test

import (
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"cairn/event"
	"cairn/feature/signin"
	"cairn/feature/signin/signintest"
)

func TestChecker_Recipient(t *testing.T) {
	inCompany(t, func(t *testing.T, c *company) {
		c.set(event.Provider{ClientID: "cairn", Audiences: []string{"events"}})
		for _, test := range []struct {
			typ, aud string
			azp      any
			refusal  string
		}{
			{"JWT", "cairn", "cairn", ""},
			{"JWT", "cairn project", "cairn", ""},
			{"JWT", "wiki cairn", "wiki", `issued to the client "wiki"`},
			{"JWT", "cairn", "wiki", `issued to the client "wiki"`},
			{"JWT", "wiki cairn", nil, `untrusted audience "wiki"`},
			{"JWT", "wiki", "cairn", "has the audience"},
			{"JWT", "events account", "mailer", ""},
			{"at+jwt", "cairn account", "mailer", ""},
			{"application/AT+JWT", "cairn account", nil, ""},
			{"at+jwt", "wiki", nil, "has the audience"},
			{"logout+jwt", "cairn", nil, "neither an ID token nor an access token"},
		} {
			jwt := c.TypedJWT(test.typ, "ann", claims{"groups": "staff", "aud": strings.Fields(test.aud), "azp": test.azp})
			if test.refusal == "" {
				c.check(jwt, letIn, "<co:ann staff>")
			} else {
				c.check(jwt, refused, test.refusal)
			}
		}
		c.check(c.JWT("ann", claims{"groups": "staff", "azp": "mailer", "typ": "Bearer"}), letIn, "staff")
		c.set(event.Provider{ClientID: "cairn", Audiences: []string{"cairn"}}) // the setting that the rejection suggests
		c.check(c.JWT("ann", claims{"groups": "staff", "azp": "mailer"}), letIn, "staff")
	})
}

func TestClaims_Scopes(t *testing.T) {
	inCompany(t, func(t *testing.T, c *company) {
		c.role("reader", "scope=read")
		c.role("both", "scope=read write")
		c.role("writer", "scp=write")
		c.check(c.JWT("ann", claims{"scope": "read write"}), letIn, "<co:ann reader both>")
		c.check(c.JWT("ann", claims{"scp": "read write"}), letIn, "<co:ann writer>")
		c.check(c.JWT("ann", claims{"scope": "reader write", "groups": "former staff"}), refused, "no role")
	})
}

func TestClaims_ExplainsRefusal(t *testing.T) {
	inCompany(t, func(t *testing.T, c *company) {
		var groups []string
		for i := range 40 {
			groups = append(groups, fmt.Sprint("g", i))
		}
		c.check(c.JWT("ann", claims{"groups": append(groups, "Staff")}), refused, `g19 and 21 more; "Staff" in groups differs`)
		c.check(c.JWT("ann", claims{"_claim_names": claims{"groups": "src1"}, "_claim_sources": claims{"src1": claims{"endpoint": c.Issuer}}}), refused, "more than 200")
		c.check(c.JWT("ann", claims{"hasgroups": true}), refused, "more than 200")
	})
}

// Sign-in does not request a consent prompt for any scope, because some organizations do not allow users to consent.
func TestFlow_NoImplicitConsent(t *testing.T) {
	inCompany(t, func(t *testing.T, c *company) {
		for _, scopes := range []string{"", "email", "email offline_access"} {
			p := *c.log.known.Provider("co")
			p.Scopes, p.Published.Scopes = strings.Fields(scopes), []string{"offline_access"}
			p.Published.AuthURL += "?tenant=1"
			address, _, err := signin.Flow(signin.ForPeople(&p)).Address(c.Issuer+"/back", "state")
			checkError(t, err, "")
			if u, err := url.Parse(address); err != nil || u.Query().Has("prompt") || u.Query().Get("tenant") != "1" {
				t.Errorf("scopes %q: got %s, want the tenant and no prompt", scopes, address)
			}
		}
	})
}

func TestFlow_DevicePolls(t *testing.T) {
	jwt := signintest.Start(t, time.Now).JWT("ann", nil)
	for _, test := range []struct {
		responses string // the provider's responses; the last one repeats
		seconds   float64
		want      string
	}{
		{"slow_down disconnect authorization_pending 503 token", 5 + 10 + 20 + 20 + 40, ""},
		{"authorization_pending", 600, "the code expired"},
		{"expired_token", 5, "the code expired"},
		{"503", 600, "503"},
		{"invalid_client", 5, "invalid_client"},
	} {
		var polls atomic.Int64
		responses := strings.Fields(test.responses)
		f := answering(t, func(r *http.Request) (int, string) {
			if r.URL.Path == "/device" {
				return 200, `{"device_code":"d","user_code":"ABCD","verification_uri":"https://login.example/device","expires_in":600}`
			}
			if r.FormValue("device_code") != "d" || r.FormValue("client_id") != "cairn" || !strings.HasSuffix(r.FormValue("grant_type"), ":device_code") {
				t.Errorf("got the request %v", r.Form)
			}
			switch response := responses[min(int(polls.Add(1)), len(responses))-1]; response {
			case "disconnect":
				panic(http.ErrAbortHandler)
			case "503":
				return 503, ""
			case "token":
				return 200, withIDToken(jwt)
			default:
				return 400, `{"error":"` + response + `"}`
			}
		})
		synctest.Test(t, func(t *testing.T) {
			begun := time.Now()
			_, err := f.Device(t.Context(), func(string, string) {})
			checkError(t, err, test.want)
			if got := time.Since(begun).Seconds(); got != test.seconds {
				t.Errorf("%s: took %v s of virtual time, want %v", test.responses, got, test.seconds)
			}
			time.Sleep(time.Minute) // package oauth2 leaves a response open, so wait for its timeout
		})
	}
}
