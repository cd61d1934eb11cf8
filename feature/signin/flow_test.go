package signin_test

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"cairn/client/api"
	"cairn/feature/signin"
	"cairn/feature/signin/signintest"
)

// checkFailure checks an error's text and whether the error is permanent.
func checkFailure(t *testing.T, err error, want string, isFinal bool) {
	t.Helper()
	checkError(t, err, want)
	if errors.As(err, new(*signin.RefusedError)) != isFinal {
		t.Errorf("%v: want a refusal: %t", err, isFinal)
	}
}

func TestFlow_Browser(t *testing.T) {
	inCompany(t, func(t *testing.T, c *company) {
		f := signin.Flow(signin.ForPeople(c.log.known.Provider("co")))
		if want := []string{"openid", "email"}; !slices.Equal(f.Scopes, want) {
			t.Errorf("got the scopes %q, want %q", f.Scopes, want)
		}
		back := c.Issuer + "/back"
		address, verifier, err := f.Address(back, "a state")
		if err != nil {
			t.Fatal(err)
		}
		browser := httptest.NewRecorder()
		c.ServeHTTP(browser, httptest.NewRequest("GET", address, nil))
		if got, want := browser.Header().Get("Location"), back+"?code=a+code&state=a+state"; got != want {
			t.Errorf("the browser comes back to %s, want %s", got, want)
		}
		c.IDToken.Store(new(c.staff("ann"))) // the provider's default token would use real instead of virtual time
		_, err = f.Exchange(t.Context(), "a code", "another verifier", back)
		checkFailure(t, err, "invalid_grant", true)
		first, err := f.Exchange(t.Context(), "a code", verifier, back)
		checkError(t, err, "")
		c.check(first.Token, letIn, "<co:ann staff>")

		c.Away.Store(true)
		_, err = f.Renew(t.Context(), first.Refresh)
		checkFailure(t, err, "503", false)
		c.Away.Store(false)
		second, err := f.Renew(t.Context(), first.Refresh)
		checkError(t, err, "")
		_, err = f.Renew(t.Context(), first.Refresh)
		checkFailure(t, err, "used already", true)
		_, err = f.Renew(t.Context(), second.Refresh)
		checkError(t, err, "")
	})
}

// answering returns a Flow whose provider answers with a status and JSON.
func answering(t *testing.T, answer func(r *http.Request) (status int, body string)) signin.Flow {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		status, body := answer(r)
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(status)
		fmt.Fprint(w, body)
	}))
	t.Cleanup(s.Close)
	return signin.Flow{Name: "co", ClientID: signintest.ClientID, TokenURL: s.URL + "/token", DeviceURL: s.URL + "/device"}
}

func withIDToken(jwt string) string { return `{"access_token":"unused","id_token":"` + jwt + `"}` }

func renew(t *testing.T, status int, body string) (api.Session, error) {
	return answering(t, func(*http.Request) (int, string) { return status, body }).Renew(t.Context(), "refresh")
}

func TestFlow_NoSession(t *testing.T) {
	for _, test := range []struct {
		status     int
		body, want string
		isFinal    bool
	}{
		{400, `{"error":"invalid_grant","error_description":"it has ended"}`, "it has ended (invalid_grant)", true},
		{429, `{"error":"slow_down"}`, "slow_down", false},
		{500, `{"error":"server_error"}`, "server_error", false},
		{403, `the page of a proxy`, "403", false},
		{200, withIDToken(""), "no ID token", true},
		{200, withIDToken("a.b.c.d.e"), "must not be encrypted", true},
		{200, withIDToken(strings.Repeat("a", 40_000)), "fewer groups", true},
	} {
		_, err := renew(t, test.status, test.body)
		checkFailure(t, err, test.want, test.isFinal)
	}
}

// The time to renew depends on how long the JWT lives, and not on the clock of this machine.
func TestFlow_RenewAfter(t *testing.T) {
	p := signintest.Start(t, time.Now)
	for life, want := range map[int]uint32{3600: 2700, 0: 1, 30 * 86400: 86400} {
		s, err := renew(t, 200, withIDToken(p.JWT("ann", claims{"iat": 1000, "exp": 1000 + life})))
		if err != nil || s.RenewAfter != want {
			t.Errorf("a life of %d s: got %d, %v; want %d", life, s.RenewAfter, err, want)
		}
	}
}

func TestFlow_Device(t *testing.T) {
	jwt := signintest.Start(t, time.Now).JWT("ann", nil)
	var polls atomic.Int64
	f := answering(t, func(r *http.Request) (int, string) {
		if r.URL.Path == "/device" {
			return 200, `{"device_code":"d","user_code":"ABCD","verification_uri":"https://login.example/device","expires_in":600}`
		}
		switch polls.Add(1) {
		case 1:
			return 400, `{"error":"authorization_pending"}`
		case 2:
			return 200, withIDToken(jwt)
		}
		return 400, `{"error":"access_denied"}`
	})
	synctest.Test(t, func(t *testing.T) {
		var shown string
		show := func(address, code string) { shown = address + " " + code }
		if s, err := f.Device(t.Context(), show); err != nil || s.Token != jwt || shown != "https://login.example/device ABCD" {
			t.Errorf("got %+v, %v, after %q was shown", s, err, shown)
		}
		_, err := f.Device(t.Context(), show)
		checkFailure(t, err, "access_denied", true)
		time.Sleep(time.Minute) // package oauth2 leaves the device code response open, so wait for its timeout
	})
}

func TestFlow_NeedsHTTPS(t *testing.T) {
	_, _, err := signin.Flow{Name: "co", AuthURL: "http://login.example/auth"}.Address("http://localhost/back", "a state")
	checkError(t, err, "no address with https://")
}
