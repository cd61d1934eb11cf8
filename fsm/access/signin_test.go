package access

import (
	"encoding/json"
	"errors"
	"reflect"
	"testing"
	"time"

	"cairn/event"
)

// history is a Registry with the events that it has accepted.
type history struct {
	*Registry
	t      *testing.T
	events []event.Event
}

func (h *history) try(by uint64, typ string, body any) (uint64, error) {
	data, _ := json.Marshal(body)
	e := event.Event{Stream: event.StreamAccess, Type: typ, Data: data, Position: uint64(len(h.events) + 2), ByNumber: by}
	err := h.Decide(&e, 0)
	if err == nil {
		h.events = append(h.events, e)
	}
	return e.Position, err
}

func (h *history) add(by uint64, typ string, body any) uint64 {
	h.t.Helper()
	position, err := h.try(by, typ, body)
	if err != nil {
		h.t.Fatalf("%s: %v", typ, err)
	}
	return position
}

func signedIn(t *testing.T) (h *history, role, user, grant uint64) {
	h = &history{Registry: NewRegistry(), t: t}
	h.add(1, event.TypeProviderSet, event.ProviderSet{Provider: event.Provider{Name: "co"}})
	role = h.add(1, event.TypeTokenCreated, event.TokenCreated{Name: "staff", Hash: Secret("s").Hash(), Role: event.Role{Provider: "co"}})
	user = h.add(0, event.TypeUserAdded, event.UserAdded{Name: "co:ann", Subject: []byte("ann")})
	grant = h.add(0, event.TypeRolesGranted, event.RolesGranted{User: user, Roles: []uint64{role}})
	return h, role, user, grant
}

func TestSignIn_NoSecrets(t *testing.T) {
	h, role, user, grant := signedIn(t)
	for _, number := range []uint64{role, user, grant} {
		for _, secret := range []Secret{"", "s"} {
			if c, err := h.Caller(secret.Token(number), nil, time.Time{}); err == nil {
				t.Errorf("%+v has a secret", c)
			}
		}
	}
}

// A node may propose a sign-in event based on state that has since changed, so the registry must validate it again.
func TestSignIn_StaleProposals(t *testing.T) {
	h, role, user, _ := signedIn(t)
	read := event.ProviderRead{Name: "co", Replaces: h.Provider("co").Position}
	h.add(0, event.TypeProviderRead, read)
	if _, err := h.try(0, event.TypeProviderRead, read); !errors.As(err, new(*event.Unchanged)) {
		t.Errorf("older keys: %v", err)
	}
	h.add(1, event.TypeTokenRevoked, event.TokenRevoked{Number: user})
	for typ, body := range map[string]any{
		event.TypeUserAdded:    event.UserAdded{Name: "co:ann", Subject: []byte("ann"), Checked: role},
		event.TypeRolesGranted: event.RolesGranted{User: user, Roles: []uint64{role}},
	} {
		if _, err := h.try(0, typ, body); !errors.As(err, new(*event.Refusal)) {
			t.Errorf("%s of a revoked user: %v", typ, err)
		}
	}
}

// A node that replays the log after an erasure reaches the same state as one that applied the original events.
func TestSignIn_Erased(t *testing.T) {
	h, _, user, grant := signedIn(t)
	middle := h.add(grant, event.TypeTokenCreated, event.TokenCreated{Name: "middle", Hash: []byte("1")})
	h.add(middle, event.TypeTokenCreated, event.TokenCreated{Name: "deep", Hash: []byte("2")})
	erased := []uint64{user, middle}
	for _, number := range erased {
		h.add(1, event.TypeTokenRevoked, event.TokenRevoked{Number: number})
		h.events[number-2].Erased, h.events[number-2].Data = true, nil
	}
	h.Forget(erased)
	later := NewRegistry()
	for i := range h.events {
		if err := later.Apply(&h.events[i]); err != nil {
			t.Fatal(err)
		}
	}
	if !reflect.DeepEqual(later, h.Registry) {
		t.Errorf("got %+v, want %+v", later, h.Registry)
	}
	if made := later.MadeBy("staff", time.Time{}); later.Name(grant) != "#4" || len(made) != 1 {
		t.Errorf("the user is called %s, and the role has made %v", later.Name(grant), made)
	}
}

func TestSignIn_Restored(t *testing.T) {
	for body, want := range map[string]bool{`{}`: false, `{"keeps_tokens":true}`: true, `{"recovered":true}`: true} {
		h, _, _, grant := signedIn(t)
		if err := h.Apply(&event.Event{Stream: event.StreamLog, Type: event.TypeLogRestored, Data: []byte(body)}); err != nil {
			t.Fatal(err)
		}
		if h.IsValid(grant) != want || (h.User([]byte("ann")) != 0) != want || (h.Roles("co", time.Time{}) != nil) != want || h.Provider("co") == nil {
			t.Errorf("%s: %+v", body, h.Registry)
		}
	}
}

// This test fails if a new kind of permission is missing from the rights of a user with several roles.
func TestAddRights_All(t *testing.T) {
	var all, got event.Rights
	for _, field := range reflect.ValueOf(&all).Elem().Fields() {
		if field.Kind() == reflect.Bool {
			field.SetBool(true)
		} else {
			field.Set(reflect.ValueOf([]string{"a"}))
		}
	}
	for _, more := range []*event.Rights{&all, &all, {}} {
		addRights(&got, more)
	}
	got.Tenants = confiningTenants([]*Caller{{Rights: all}, {Rights: all}, {}})
	if !reflect.DeepEqual(got, all) {
		t.Errorf("got %+v, want %+v", got, all)
	}
}
