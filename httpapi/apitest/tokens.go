package apitest

import (
	"testing"
	"time"

	"cairn/event"
	"cairn/fsm/access"
)

// decide appends a system event to $access as the operator and returns its position.
func (ts *Server) decide(typ string, body any) uint64 {
	ts.T.Helper()
	c, err := event.SystemCommand(event.StreamAccess, typ, body)
	if err != nil {
		ts.T.Fatal(err)
	}
	c.Append.ByNumber = event.ByOperator
	o, err := ts.Store.ProposeSystem(ts.T.Context(), c)
	if err != nil || !o.OK() {
		ts.T.Fatalf("%s: %+v, %v", typ, o, err)
	}
	return o.First
}

// Require enables authentication for the cluster.
func (ts *Server) Require() { ts.decide(event.TypeAuthRequired, event.AuthRequired{}) }

// Operator returns an Authorization header signed with the cluster secret.
func (ts *Server) Operator() string {
	o, err := ts.Store.Operator()
	if err != nil {
		ts.T.Fatal(err)
	}
	return "Authorization: Bearer " + o.Token(time.Now())
}

// Token creates a token and returns its Authorization header.
func (ts *Server) Token(t *testing.T, name string, r event.Rights) string {
	t.Helper()
	secret := access.NewSecret()
	number := ts.decide(event.TypeTokenCreated, event.TokenCreated{Name: name, Hash: secret.Hash(), Rights: r})
	return "Authorization: Bearer " + secret.Token(number)
}
