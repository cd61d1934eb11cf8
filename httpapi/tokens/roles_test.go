package tokens_test

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptrace"
	"strings"
	"testing"
	"time"

	"cairn/event"
)

const asJSON = "Content-Type: application/json"

// A user loses one of two roles during a request. The JWT is still valid, so the client is told to retry.
func TestRoles_OneEndsDuringARequest(t *testing.T) {
	for _, r := range []struct{ method, path, body string }{
		{"POST", "/v1/streams/invoice-1/events", `{"type":"Sent"}`},
		{"PUT", "/v1/groups/invoice_mailer", `{"match":{"within":["invoice-*"]}}`},
	} {
		c := newCompany(t)
		c.role(`"name":"definers","define":["invoice*"],"read":["invoice-*"],"claims":["groups=billing"]`)
		ann := c.as("ann", "staff", "billing")
		body, send := io.Pipe()
		admitted := make(chan struct{})
		ctx := httptrace.WithClientTrace(t.Context(), &httptrace.ClientTrace{Got100Continue: func() { close(admitted) }})
		req, _ := http.NewRequestWithContext(ctx, r.method, c.URL+r.path, body)
		req.Header = http.Header{
			"Authorization": {strings.TrimPrefix(ann, "Authorization: ")}, "Content-Type": {"application/json"}, "Expect": {"100-continue"},
		}
		go func() {
			select {
			case <-admitted:
				c.Do("DELETE", "/v1/tokens/staff", "", c.Operator()).Check(t, 204)
				_, _ = io.WriteString(send, r.body)
			case <-ctx.Done():
			}
			_ = send.Close()
		}()
		resp, err := (&http.Transport{ExpectContinueTimeout: time.Minute, DisableKeepAlives: true}).RoundTrip(req)
		if err != nil {
			t.Fatal(err)
		}
		said, _ := io.ReadAll(resp.Body)
		if _ = resp.Body.Close(); resp.StatusCode != 503 || !strings.Contains(string(said), "send it again") {
			t.Errorf("%s: %d %s", r.path, resp.StatusCode, said)
		}
		c.Do(r.method, r.path, r.body, ann, asJSON).Check(t, 201)
	}
}

// For a user in two teams, one team's definitions do not count against the other's quota.
func TestRoles_EachHasItsShare(t *testing.T) {
	c := newCompany(t)
	c.role(`"name":"shop","define":["shop*"],"read":["shop*"],"claims":["groups=shop"]`)
	c.role(`"name":"parcel","define":["parcel*"],"read":["parcel*"],"claims":["groups=parcel"]`)
	ann := c.as("ann", "shop", "parcel")
	const definition = `{"match":{"within":["shop-*"]}}`
	for i := range 32 {
		c.Do("PUT", fmt.Sprint("/v1/projections/shop_", i), definition, ann, asJSON).Check(t, 202)
	}
	c.Do("PUT", "/v1/projections/shop_more", definition, ann, asJSON).Check(t, 403, "Delete one first")
	c.Do("PUT", "/v1/projections/parcel_0", definition, ann, asJSON).Check(t, 202)
}

// Users are identified by issuer and subject, so changing the issuer would readmit revoked users.
func TestRoles_KeepTheirIssuer(t *testing.T) {
	c := newCompany(t)
	moved := event.Provider{Name: "co", Issuer: "https://moved.example", Audiences: []string{"cairn"}, Keys: c.Keys()}
	c.set(moved).Check(t, 400, "revoked users can sign in again", "staff, billing")
	c.Do("DELETE", "/v1/tokens/staff", "", c.Operator()).Check(t, 204)
	c.Do("DELETE", "/v1/tokens/billing", "", c.Operator()).Check(t, 204)
	c.set(moved).Check(t, 204)
}

// Each of a user's tenants confines the appends to its own streams, unless another role allows those anyway.
func TestRoles_Tenants(t *testing.T) {
	c := newCompany(t)
	c.role(`"name":"acme","tenants":["acme."],"claims":["groups=acme"]`)
	c.role(`"name":"globex","tenants":["globex."],"claims":["groups=globex"]`)
	c.role(`"name":"support","append":["*"],"claims":["groups=support"]`)
	c.role(`"name":"notes","append":["*:Noted"],"claims":["groups=notes"]`)
	for _, w := range []struct {
		groups, stream, tag string
		status              int
	}{
		{"acme", "acme.x", "job:acme.1", 201},
		{"acme", "acme.x", "job:globex.1", 403},
		{"acme globex", "globex.x", "job:globex.1", 201},
		{"acme globex", "acme.x", "job:globex.1", 403},
		{"acme billing", "acme.x", "job:globex.1", 403},
		{"acme notes", "acme.x", "job:globex.1", 403},
		{"acme billing", "invoice-1", "invoice:1", 201},
		{"acme support", "acme.x", "ticket:1", 201},
	} {
		a := c.Post("/v1/streams/"+w.stream+"/events", `{"type":"T","tags":["`+w.tag+`"]}`, c.as("ann", strings.Fields(w.groups)...))
		if a.Status != w.status {
			t.Errorf("%+v: got %d %s", w, a.Status, a.Body)
		}
	}

	both := c.as("ann", "acme", "globex")
	c.Post("/v1/append", `{"in":"1h","events":[{"stream":"globex.x","type":"Due"}]}`, both, "Idempotency-Key: k").Check(t, 202, `"timer":"globex.k/0"`)
	c.Do("DELETE", "/v1/timers/-?id=k/0", "", both).Check(t, 200, "globex.k/0")
}
