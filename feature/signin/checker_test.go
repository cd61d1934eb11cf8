package signin_test

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-jose/go-jose/v4"

	"cairn/event"
	"cairn/feature/signin"
	"cairn/feature/signin/signintest"
	"cairn/fsm/access"
)

type claims = signintest.Claims

// memoryLog is the stream '$access' of one node.
type memoryLog struct {
	known   *access.Registry
	catchUp func() error // applies the events that the node has missed; nil if it is up to date

	mu    sync.Mutex
	types []string // types of the appended events; guarded by mu
}

func (l *memoryLog) Access() *access.Registry { return l.known }

func (l *memoryLog) CatchUp(context.Context) (position uint64, err error) {
	if l.catchUp != nil {
		err = l.catchUp()
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return uint64(len(l.types)), err
}

func (l *memoryLog) Append(_ context.Context, typ string, body any) error {
	data, err := json.Marshal(body)
	if err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	err = l.known.Decide(&event.Event{Stream: event.StreamAccess, Type: typ, Data: data, Position: uint64(len(l.types) + 1)}, time.Now().UnixNano())
	if errors.As(err, new(*event.Unchanged)) {
		return nil
	}
	if err == nil {
		l.types = append(l.types, typ)
	}
	return err
}

func (l *memoryLog) count(typ string) (n int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, other := range l.types {
		if other == typ {
			n++
		}
	}
	return n
}

// company is a Checker whose log has the provider "co", and the role "staff" for the group of that name.
type company struct {
	*signintest.Provider
	t        *testing.T
	log      *memoryLog
	checker  *signin.Checker
	slowness time.Duration   // the delay of each request for the provider's keys
	warnings strings.Builder // the Checker's log output
}

// inCompany runs a test in virtual time. The identity provider runs outside the synctest bubble, so that no time passes while it
// responds.
func inCompany(t *testing.T, test func(t *testing.T, c *company)) {
	p := signintest.Start(t, time.Now)
	synctest.Test(t, func(t *testing.T) {
		c := &company{Provider: p, t: t, log: &memoryLog{known: access.NewRegistry()}}
		c.add(event.TypeAuthRequired, event.AuthRequired{})
		c.set(event.Provider{ClientID: signintest.ClientID})
		c.role("staff", "groups=staff")
		c.restart()
		test(t, c)
	})
}

// restart makes a new Checker on the same log.
func (c *company) restart() {
	var readers sync.WaitGroup
	c.t.Cleanup(readers.Wait)
	c.checker = signin.NewChecker(signin.Options{
		Log: c.log, Now: time.Now, Logger: slog.New(slog.NewTextHandler(&c.warnings, nil)), Ending: c.t.Context(),
		Go: func(read func()) {
			slowness := c.slowness
			readers.Go(func() {
				time.Sleep(slowness)
				read()
			})
		},
	})
}

func (c *company) add(typ string, body any) {
	c.t.Helper()
	if err := c.log.Append(c.t.Context(), typ, body); err != nil {
		c.t.Fatalf("%s: %v", typ, err)
	}
}

// set replaces the provider's settings.
func (c *company) set(p event.Provider) {
	c.t.Helper()
	p.Name, p.Issuer, p.CA = "co", c.Issuer, c.CA
	published, err := signin.Read(c.t.Context(), &p)
	if err != nil {
		c.t.Fatal(err)
	}
	c.add(event.TypeProviderSet, event.ProviderSet{Provider: p, Published: published})
}

func (c *company) role(name string, claims ...string) {
	c.t.Helper()
	c.add(event.TypeTokenCreated, event.TokenCreated{Name: name, Hash: []byte(name), Role: event.Role{Provider: "co", Claims: claims}})
}

func (c *company) revoke(name string) {
	c.t.Helper()
	c.add(event.TypeTokenRevoked, event.TokenRevoked{Number: c.log.known.Find(name).Number})
}

// staff returns a JWT for a member of the group "staff".
func (c *company) staff(subject string) string { return c.JWT(subject, claims{"groups": "staff"}) }

// The outcomes of a check. Clients do not retry after a rejection, but do if the node cannot verify the JWT.
const (
	letIn     = "let in"
	refused   = "refused"
	cannotSay = "can't tell"
)

// check verifies the outcome for a JWT, and that part occurs in the error or in the caller's description, such as "<co:ann staff
// billing>". It waits for key refreshes unless the provider is slow.
func (c *company) check(jwt, outcome, part string) {
	c.t.Helper()
	caller, err := c.checker.Caller(c.t.Context(), jwt)
	synctest.Wait()
	var got, text string
	switch {
	case errors.As(err, new(*access.Error)):
		got, text = refused, err.Error()
	case err != nil:
		got, text = cannotSay, err.Error()
	default:
		names := []string{caller.Name}
		for _, role := range caller.Roles {
			names = append(names, c.log.known.Name(role))
		}
		got, text = letIn, "<"+strings.Join(names, " ")+">"
	}
	if got != outcome || !strings.Contains(text, part) {
		c.t.Errorf("got %s: %s; want %s: %s", got, text, outcome, part)
	}
}

func TestChecker_Refusals(t *testing.T) {
	inCompany(t, func(t *testing.T, c *company) {
		at := func(d time.Duration) int64 { return time.Now().Add(d).Unix() }
		with := func(name string, value any) string { return c.JWT("ann", claims{"groups": "staff", name: value}) }
		for _, jwt := range []string{with("nbf", at(30*time.Second)), with("exp", at(-30*time.Second)), with("aud", []string{"cairn"})} {
			c.check(jwt, letIn, "<co:ann staff>")
		}
		good, other := strings.Split(c.staff("ann"), "."), strings.Split(c.staff("bob"), ".")
		shared := jose.SigningKey{Algorithm: jose.HS256, Key: []byte(c.Keys())}
		for reason, jwt := range map[string]string{
			`has the issuer "https://other.example"`: with("iss", "https://other.example"),
			`has the audience ["other"]`:             with("aud", "other"),
			"has the audience []":                    with("aud", nil),
			"expired at 1999-12-31T23:58:00Z":        with("exp", at(-2*time.Minute)),
			"no expiration time":                     with("exp", nil),
			"not valid before 2000-01-01T00:02:00Z":  with("nbf", at(2*time.Minute)),
			"not valid before 2000-01-01T00:03:00Z":  with("iat", at(3*time.Minute)),
			"names no subject":                       with("sub", ""),
			"is malformed":                           with("aud", 7),
			"more than 32768 bytes":                  with("name", strings.Repeat("n", 32<<10)),
			"of the JWT is wrong":                    good[0] + "." + other[1] + "." + good[2],
			`algorithm "HS256"`:                      signintest.Sign(shared, claims{"iss": c.Issuer, "aud": "cairn", "sub": "ann", "exp": at(time.Hour), "groups": "staff"}),
			`algorithm "none"`:                       base64.RawURLEncoding.EncodeToString([]byte(`{"alg":"none"}`)) + "." + good[1] + ".",
			"nor a JWT":                              "a.b.c",
			"no role: groups is choir, band":         with("groups", []string{"choir", "band"}),
			"no role: groups is missing":             with("groups", nil),
		} {
			c.check(jwt, refused, reason)
		}
	})
}

// A cached JWT is rejected once it expires, or its user, role or provider no longer allows it.
func TestChecker_CachedJWTBecomesInvalid(t *testing.T) {
	for reason, end := range map[string]func(*company){
		"expired at":                    func(*company) { time.Sleep(time.Hour + time.Minute) },
		`the user "co:ann" was revoked`: func(c *company) { c.revoke("co:ann") },
		"its provider has none yet":     func(c *company) { c.revoke("staff") },
		"has the audience":              func(c *company) { c.set(event.Provider{ClientID: "other"}) },
		"not a provider of this cluster": func(c *company) {
			c.revoke("staff")
			c.add(event.TypeProviderRemoved, event.ProviderRemoved{Name: "co"})
		},
	} {
		inCompany(t, func(t *testing.T, c *company) {
			jwt := c.staff("ann")
			c.check(jwt, letIn, "<co:ann staff>")
			end(c)
			c.check(jwt, refused, reason)
		})
	}
}

func TestChecker_CallerExpiresWithJWTOrRole(t *testing.T) {
	inCompany(t, func(t *testing.T, c *company) {
		soon := time.Now().Add(10 * time.Minute)
		c.add(event.TypeTokenCreated, event.TokenCreated{
			Name: "guests", Hash: []byte("guests"), Expires: soon, Role: event.Role{Provider: "co", Claims: []string{"groups=guests"}},
		})
		guest := c.JWT("ann", claims{"groups": []string{"staff", "guests"}})
		for jwt, want := range map[string]time.Time{c.staff("ann"): time.Now().Add(time.Hour + time.Minute), guest: soon} {
			if caller, err := c.checker.Caller(t.Context(), jwt); err != nil || !caller.Expires.Equal(want) {
				t.Errorf("got %+v, %v; want an end at %s", caller, err, want)
			}
		}
		time.Sleep(time.Until(soon))
		c.check(guest, letIn, "<co:ann staff>")
	})
}

func TestChecker_AddsUserOnce(t *testing.T) {
	inCompany(t, func(t *testing.T, c *company) {
		c.role("billing", "groups=billing")
		both := c.JWT("ann", claims{"groups": []string{"billing", "staff"}})
		var first sync.WaitGroup
		for range 4 {
			first.Go(func() {
				if _, err := c.checker.Caller(t.Context(), both); err != nil {
					t.Error(err)
				}
			})
		}
		first.Wait()
		c.check(both, letIn, "<co:ann staff billing>")
		c.check(c.staff("ann"), letIn, "<co:ann staff>")
		c.check(c.JWT("bob", nil), refused, "no role")
		if users, grants := c.log.count(event.TypeUserAdded), c.log.count(event.TypeRolesGranted); users != 1 || grants != 2 {
			t.Errorf("got %d users and %d grants, want 1 and 2", users, grants)
		}
	})
}

// A node catches up before it rejects a JWT. Without a leader, it still accepts known users.
func TestChecker_NodeIsBehind(t *testing.T) {
	inCompany(t, func(t *testing.T, c *company) {
		c.check(c.staff("ann"), letIn, "<co:ann staff>")
		billing, program := c.JWT("bob", claims{"groups": "billing"}), c.JWT("ann", claims{"groups": "staff", "aud": "events"})
		c.log.catchUp = func() error { return errors.New("no leader") }
		c.check(c.staff("ann"), letIn, "<co:ann staff>")
		c.check(billing, cannotSay, "no leader")
		c.check(program, cannotSay, "no leader")

		c.log.catchUp = func() error { c.role("billing", "groups=billing"); return nil }
		c.check(billing, letIn, "<co:bob billing>")
		c.log.catchUp = func() error { c.set(event.Provider{Audiences: []string{"events"}}); return nil }
		c.check(program, letIn, "<co:ann staff>")
	})
}
