package tokens_test

import (
	"encoding/json"
	"io"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"cairn/client/api"
	"cairn/event"
	"cairn/feature/signin"
	"cairn/feature/signin/signintest"
	"cairn/httpapi"
	"cairn/httpapi/apitest"
)

type claims = signintest.Claims

// company is a node that requires authentication, with one provider and two roles. The test controls its clock.
type company struct {
	*apitest.Server
	*signintest.Provider
	clock *atomic.Int64
}

func newCompany(t *testing.T) *company {
	c := &company{clock: &atomic.Int64{}}
	c.clock.Store(time.Now().UnixNano())
	c.Provider = signintest.Start(t, c.now)
	c.Server = apitest.Serve(t, apitest.NewNode(), func(o *httpapi.Options) { o.Now = c.clock.Load })
	c.Require()
	c.set(event.Provider{Name: "co", Issuer: c.Issuer, CA: c.CA, ClientID: signintest.ClientID}).Check(t, 204)
	c.role(`"name":"staff","read":["order-*"],"claims":["groups=staff"]`)
	c.role(`"name":"billing","append":["invoice-*"],"claims":["groups=billing"]`)
	return c
}

func (c *company) now() time.Time { return time.Unix(0, c.clock.Load()) }

func (c *company) set(p event.Provider) apitest.Answer {
	body, _ := json.Marshal(p)
	return c.Post("/v1/providers", string(body), c.Operator())
}

func (c *company) role(fields string) {
	c.T.Helper()
	a := c.Post("/v1/tokens", `{"provider":"co",`+fields+`}`, c.Operator())
	if a.Status != 201 || strings.Contains(a.Body, "cairn_") {
		c.T.Fatalf("%d %s", a.Status, a.Body)
	}
}

// as returns the Authorization header for a subject in the given groups.
func (c *company) as(subject string, groups ...string) string {
	return c.with(subject, claims{"groups": groups})
}

func (c *company) with(subject string, given claims) string {
	return "Authorization: Bearer " + c.JWT(subject, given)
}

func (c *company) whoAmI(header string) apitest.Answer { return c.Get("/v1/whoami", header) }

func (c *company) invoice(header string) apitest.Answer {
	return c.Post("/v1/streams/invoice-1/events", `{"type":"Sent"}`, header)
}

func TestSignIn_Roles(t *testing.T) {
	c := newCompany(t)
	both := c.as("ann", "staff", "billing", "choir")
	var first sync.WaitGroup
	for range 4 {
		first.Go(func() { c.invoice(both).Check(t, 201) })
	}
	first.Wait()
	c.whoAmI(both).Check(t, 200, `"name":"co:ann"`, `"read":["order-*"]`, `"append":["invoice-*"]`, `"roles":["staff","billing"]`)
	c.Get("/v1/streams/invoice-1/events", c.Operator()).Check(t, 200, `"by":"co:ann"`)
	c.invoice(c.as("ann", "staff")).Check(t, 403, "co:ann") // the user has left the billing group
	c.whoAmI(c.as("bob", "choir")).Check(t, 401, "claims match no role", "groups is choir")
	count := map[string]int{}
	for _, e := range c.Store.All() {
		count[e.Type]++
	}
	if count[event.TypeUserAdded] != 1 || count[event.TypeRolesGranted] != 2 {
		t.Errorf("the log has %v", count)
	}

	c.Post("/v1/tokens/billing/limit", `{"rate":900}`, c.Operator()).Check(t, 200)
	c.Post("/v1/tokens/co:ann/limit", `{"rate":1000}`, c.Operator()).Check(t, 200)
	c.whoAmI(both).Check(t, 200, `"rate":900`)

	var who api.Identity
	if err := json.Unmarshal([]byte(c.whoAmI(both).Body), &who); err != nil {
		t.Fatal(err)
	}
	c.Do("DELETE", "/v1/providers/co", "", c.Operator()).Check(t, 400, "staff, billing")
	c.Do("DELETE", "/v1/tokens/billing", "", c.Operator()).Check(t, 204)
	c.invoice(both).Check(t, 403)
	late := &event.Append{Events: []event.Event{{Stream: "invoice-1", Type: "Sent"}}, ByNumber: who.Number}
	if o, err := c.Store.Propose(t.Context(), late); err != nil || o.Code != event.CallerUnknown {
		t.Errorf("an append of a node that is behind: %+v, %v", o, err)
	}

	c.Do("DELETE", "/v1/tokens/co:ann", "", c.Operator()).Check(t, 204)
	c.whoAmI(c.as("ann", "staff")).Check(t, 401, "was revoked")
	c.Post("/v1/tokens/co:bob/admit", "", c.Operator()).Check(t, 404)
	c.Post("/v1/tokens/co:ann/admit", "", c.Operator()).Check(t, 204)
	c.whoAmI(both).Check(t, 200, `"name":"co:ann"`, `"roles":["staff"]`)

	c.Do("DELETE", "/v1/tokens/staff", "", c.Operator()).Check(t, 204)
	c.Do("DELETE", "/v1/providers/co", "", c.Operator()).Check(t, 204)
	c.whoAmI(both).Check(t, 401, "issuer")
}

func TestSignIn_Refusals(t *testing.T) {
	c := newCompany(t)
	c.whoAmI(c.with("ann", claims{"groups": "staff", "exp": c.now().Add(-2 * time.Minute).Unix()})).Check(t, 401, "expired at")
	c.whoAmI("Authorization: Bearer a.b.c").Check(t, 401, "nor a JWT")
	for reason, p := range map[string]event.Provider{
		"https://":            {Name: "p", Issuer: "http://login.example", ClientID: "c"},
		"audiences":           {Name: "p", Issuer: c.Issuer},
		"certificate":         {Name: "p", Issuer: c.Issuer, ClientID: "c"},
		"this issuer already": {Name: "p", Issuer: c.Issuer, ClientID: "c", CA: c.CA},
		"no public key":       {Name: "p", Issuer: c.Issuer, Audiences: []string{"a"}, Keys: `{"keys":[{"kty":"oct","k":"AAAA"}]}`},
	} {
		c.set(p).Check(t, 400, reason)
	}
	for _, role := range []string{`"provider":"co"`, `"claims":["a=b"]`, `"provider":"co","claims":["a"]`, `"provider":"other","claims":["a=b"]`} {
		c.Post("/v1/tokens", `{"name":"r","admin":true,`+role+`}`, c.Operator()).Check(t, 400)
	}
	c.Server = apitest.Serve(t, apitest.NewNodeAt(event.ClusterVersionSignIn-1))
	c.set(event.Provider{Name: "co", Issuer: c.Issuer, CA: c.CA, ClientID: "c"}).Check(t, 400, "cluster version 7")
}

func TestSignIn_Kubernetes(t *testing.T) {
	c := newCompany(t)
	c.set(event.Provider{Name: "co", Issuer: c.Issuer, Audiences: []string{"events"}, Keys: c.Keys()}).Check(t, 204)
	c.role(`"name":"mailer","read":["*"],"claims":["kubernetes.io.namespace=shop","kubernetes.io.serviceaccount.name=mailer"]`)
	asked := c.Readings.Load()
	pod := func(namespace string) string {
		return c.with("system:serviceaccount:"+namespace+":mailer", claims{
			"aud": []string{"events"}, "kubernetes.io": claims{"namespace": namespace, "serviceaccount": claims{"name": "mailer"}},
		})
	}
	c.whoAmI(pod("shop")).Check(t, 200, `"name":"co:system:serviceaccount:shop:mailer"`)
	c.whoAmI(pod("test")).Check(t, 401, "kubernetes.io.namespace is test")
	c.Get("/v1/sign-in").Check(t, 200, `"providers":[]`)
	if c.Readings.Load() != asked {
		t.Error("a provider with given keys was asked")
	}
}

// The provider rotates its key, which is stored in the log, and then becomes unreachable. A second server on the same log
// simulates a restart.
func TestSignIn_Keys(t *testing.T) {
	c := newCompany(t)
	// A request that waits for the provider may be told to retry.
	settled := func(header string) (a apitest.Answer) {
		for a = c.whoAmI(header); a.Status == 503 && !strings.Contains(a.Body, "can't be read"); {
			a = c.whoAmI(header)
		}
		return a
	}
	until := func(header string, status int) {
		t.Helper()
		for end := time.Now().Add(time.Minute); c.whoAmI(header).Status != status; c.clock.Add(int64(time.Millisecond)) {
			if time.Now().After(end) {
				c.whoAmI(header).Check(t, status)
				t.FailNow()
			}
		}
	}
	old := c.as("ann", "staff")
	c.whoAmI(old).Check(t, 200)
	c.ChangeKey()
	until(c.as("ann", "staff"), 200)
	c.clock.Add(int64(time.Minute))
	settled(old).Check(t, 401, "does not publish")

	third := c.as("bob", "staff")
	c.Away.Store(true)
	restarted := apitest.NewHandler(t, c.Store, func(o *httpapi.Options) { o.Now = c.clock.Load })
	defer restarted.Shutdown(t.Context())
	if who, err := restarted.RequestNode().CallerOf(t.Context(), strings.TrimPrefix(third, "Authorization: Bearer ")); err != nil || who.Name != "co:bob" {
		t.Errorf("while the provider is away: %+v, %v", who, err)
	}
	c.ChangeKey()
	c.clock.Add(int64(time.Minute))
	settled(c.as("ann", "staff")).Check(t, 503, "can't be read")
	c.whoAmI(third).Check(t, 200)
}

// A subscription ends without an error when its JWT expires, so that the client reconnects with a new one.
func TestSignIn_LongRequests(t *testing.T) {
	c := newCompany(t)
	follow := func(subject string) io.Reader {
		req, _ := http.NewRequestWithContext(t.Context(), "GET", c.URL+"/v1/streams/order-1/events?follow=true", nil)
		req.Header.Set("Authorization", strings.TrimPrefix(c.as(subject, "staff"), "Authorization: "))
		resp, err := c.HTTP2.Do(req)
		if err != nil || resp.StatusCode != 200 {
			t.Fatalf("%+v, %v", resp, err)
		}
		return resp.Body
	}
	ann := follow("ann")
	for i := range 30 { // some requests are revoked before they start waiting
		name := "bob" + strconv.Itoa(i)
		bob := follow(name)
		c.Do("DELETE", "/v1/tokens/co:"+name, "", c.Operator()).Check(t, 204)
		c.RequestNode().CheckCallers()
		if rest, err := io.ReadAll(bob); err != nil || !strings.Contains(string(rest), "unauthenticated") {
			t.Errorf("a revoked user: %s, %v", rest, err)
		}
	}
	c.clock.Add(int64(2 * time.Hour))
	c.RequestNode().CheckCallers()
	if rest, err := io.ReadAll(ann); err != nil || strings.Contains(string(rest), "urn:cairn:error") {
		t.Errorf("an expired JWT: %s, %v", rest, err)
	}
}

// The node relays the web UI's requests to the provider.
func TestSignIn_ForWebUI(t *testing.T) {
	c := newCompany(t)
	var how api.SignIn
	if err := json.Unmarshal([]byte(c.Get("/v1/sign-in").Body), &how); err != nil || strings.Join(how.Providers[0].Scopes, " ") != "openid email" {
		t.Fatalf("%+v, %v", how, err)
	}
	address, verifier, err := signin.Flow(how.Providers[0]).Address(c.URL+"/healthz", "s")
	if err != nil {
		t.Fatal(err)
	}
	resp, err := c.Browser.Get(address)
	if err != nil {
		t.Fatal(err)
	}
	_ = resp.Body.Close()
	c.Post("/v1/sign-in", `{"provider":"co","code":"c","code_verifier":"wrong"}`).Check(t, 401, "invalid_grant")
	var s api.Session
	a := c.Post("/v1/sign-in", `{"provider":"co","code":"c","code_verifier":"`+verifier+`"}`)
	if err := json.Unmarshal([]byte(a.Body), &s); err != nil || s.RenewAfter != 45*60 {
		t.Fatalf("%s, %v", a.Body, err)
	}
	c.whoAmI("Authorization: Bearer "+s.Token).Check(t, 200, "co:ann")
	renew := `{"provider":"co","refresh_token":"` + s.Refresh + `"}`
	c.Away.Store(true)
	c.Post("/v1/sign-in", renew).Check(t, 503)
	c.Away.Store(false)
	c.Post("/v1/sign-in", renew).Check(t, 200)
	c.Post("/v1/sign-in", renew).Check(t, 401, "used already")
}

func TestRevoke_ListsCreatedTokens(t *testing.T) {
	c := newCompany(t)
	c.role(`"name":"admins","admin":true,"claims":["groups=admins"]`)
	create := func(name, by, more string) string {
		var made api.Token
		if err := json.Unmarshal([]byte(c.Post("/v1/tokens", `{"name":"`+name+`","admin":true`+more+`}`, by).Body), &made); err != nil || made.Secret == "" {
			t.Fatalf("%+v, %v", made, err)
		}
		return "Authorization: Bearer " + made.Secret
	}
	revoke := func(name, want string) {
		t.Helper()
		var left api.Revoked
		err := json.Unmarshal([]byte(c.Do("DELETE", "/v1/tokens/"+name+"?made=true", "", c.Operator()).Body), &left)
		var got []string
		for _, made := range left.Made {
			got = append(got, made.Name+" by "+made.MadeBy)
		}
		if err != nil || left.Made == nil || strings.Join(got, ", ") != want {
			t.Errorf("%s has made %q, want %q; %v", name, got, want, err)
		}
	}
	ann := c.as("ann", "admins")
	create("deep", create("middle", ann, ""), "")
	create("short", ann, `,"expires":"`+c.now().Add(time.Second).UTC().Format(time.RFC3339Nano)+`"`)
	create("other", c.Operator(), "")
	create("bobs", c.as("bob", "admins"), "")
	c.clock.Add(int64(time.Minute))
	revoke("middle", "deep by middle")
	create("middle", c.Operator(), "")
	revoke("middle", "deep by middle") // "deep" was created by the earlier token named "middle"
	revoke("co:ann", "deep by middle")
	revoke("admins", "deep by middle, bobs by co:bob")
	revoke("other", "")
}

func TestProviders_Pages(t *testing.T) {
	c := newCompany(t)
	other := signintest.Start(t, c.now)
	c.set(event.Provider{Name: "other", Issuer: other.Issuer, CA: other.CA, ClientID: signintest.ClientID}).Check(t, 204)
	const next = "/v1/providers?after=co&limit=1"
	c.Get("/v1/providers", c.Operator()).Check(t, 200, `"name":"co"`, `"name":"other"`)
	c.Get("/v1/providers?limit=1", c.Operator()).Check(t, 200, `[{"name":"co"`, next)
	c.Get(next, c.Operator()).Check(t, 200, `[{"name":"other"`, "}]}")
}
