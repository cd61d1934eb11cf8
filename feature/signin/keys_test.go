package signin_test

import (
	"crypto/ed25519"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"

	"cairn/event"
	"cairn/feature/signin/signintest"
)

func TestKeys_Changed(t *testing.T) {
	inCompany(t, func(t *testing.T, c *company) {
		old := c.staff("ann")
		c.check(old, letIn, "co:ann")
		c.ChangeKey()
		c.check(c.staff("ann"), letIn, "co:ann")
		time.Sleep(time.Minute)
		asked := c.Readings.Load()
		for range 20 {
			c.check(old, refused, "does not publish")
		}
		if more := c.Readings.Load() - asked; more != 1 {
			t.Errorf("an unknown key had the provider asked %d times, want once", more)
		}
		if n := c.log.count(event.TypeProviderRead); n != 1 {
			t.Errorf("one change of keys is %d times in the log", n)
		}

		// A JWT issued after the last key refresh may use a new key, so it is not rejected permanently.
		time.Sleep(time.Second)
		c.ChangeKey()
		newest := c.staff("ann")
		c.check(newest, cannotSay, "is asked again within 5s")
		c.check(old, refused, "does not publish")
		time.Sleep(4 * time.Second)
		c.check(newest, letIn, "co:ann")
	})
}

func TestKeys_NewKeyWithOldID(t *testing.T) {
	inCompany(t, func(t *testing.T, c *company) {
		old := c.staff("ann")
		c.check(old, letIn, "co:ann")
		c.ReplaceKey()
		c.check(c.staff("ann"), letIn, "co:ann")
		c.check(old, refused, "of the JWT is wrong")
	})
}

// A JWT without a key ID may use a new key, so rejecting it requires a key refresh.
func TestKeys_NoKeyID(t *testing.T) {
	inCompany(t, func(t *testing.T, c *company) {
		key := jose.SigningKey{Algorithm: jose.EdDSA, Key: ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))}
		jwt := signintest.Sign(key, claims{"iss": c.Issuer})
		c.check(jwt, refused, "of the JWT is wrong")
		c.Away.Store(true)
		time.Sleep(time.Minute)
		c.check(jwt, cannotSay, "can't be read")
	})
}

// A withdrawn key stops working even if no client presents the new one.
func TestKeys_Withdrawn(t *testing.T) {
	inCompany(t, func(t *testing.T, c *company) {
		c.slowness = 100 * time.Millisecond
		jwt := c.staff("ann")
		c.check(jwt, letIn, "co:ann")
		c.ChangeKey()
		time.Sleep(5 * time.Minute)
		c.check(jwt, letIn, "co:ann") // starts a refresh in the background
		time.Sleep(time.Second)
		c.check(jwt, refused, "does not publish")

		jwt = c.staff("ann")
		c.check(jwt, letIn, "co:ann")
		c.ChangeKey()
		time.Sleep(10 * time.Minute)
		c.check(jwt, refused, "does not publish") // the keys are so old that the request waits for a refresh
	})
}

func TestKeys_ProviderUnavailable(t *testing.T) {
	inCompany(t, func(t *testing.T, c *company) {
		c.ChangeKey()
		c.check(c.staff("ann"), letIn, "co:ann")
		known := c.staff("bob")
		c.Away.Store(true)
		c.restart()
		c.check(known, letIn, "co:bob")
		if got := c.warnings.String(); !strings.Contains(got, "can't renew the keys") || !strings.Contains(got, "503") {
			t.Errorf("the node's log has %q", got)
		}
		c.ChangeKey()
		unknown := c.staff("bob")
		c.check(unknown, cannotSay, `the provider "co" can't be read; the node's log says why`)
		c.check(known, letIn, "co:bob")

		c.Away.Store(false)
		time.Sleep(5 * time.Second)
		c.check(unknown, letIn, "co:bob")
	})
}

func TestKeys_ProviderSlow(t *testing.T) {
	inCompany(t, func(t *testing.T, c *company) {
		c.slowness = 7 * time.Second
		c.check(c.staff("ann"), letIn, "co:ann")
		c.ChangeKey()
		jwt := c.staff("ann")
		c.check(jwt, cannotSay, "has not answered yet")
		time.Sleep(c.slowness)
		c.check(jwt, letIn, "co:ann")
	})
}

func TestKeys_InSettings(t *testing.T) {
	inCompany(t, func(t *testing.T, c *company) {
		asked := c.Readings.Load()
		c.set(event.Provider{Audiences: []string{signintest.ClientID}, Keys: c.Keys()})
		c.check(c.staff("ann"), letIn, "co:ann")
		c.ChangeKey()
		c.check(c.staff("ann"), refused, "does not publish")
		if c.Readings.Load() != asked {
			t.Error("the provider was asked")
		}
	})
}
