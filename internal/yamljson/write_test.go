package yamljson

import (
	"encoding/json/jsontext"
	"testing"
)

// Write produces idiomatic YAML that parses back to the same value.
func TestWrite(t *testing.T) {
	const object = `{"ends":{"Paid":"true"},"init":{"limit":12345678901234567890,"n":0.5},"key":"event.stream","match":{"types":["A","B"]},"name":"a","when":{"Placed":"{'n': state.n + 1, 'note': event.data.note + \": yes\"}","Sent":"event.data\n"}}`
	text, err := Write([]byte(object), "name", "match", "key")
	if err != nil {
		t.Fatal(err)
	}
	const want = `name: a
match: {types: [A, B]}
key: event.stream
ends: {Paid: "true"}
init: {limit: 12345678901234567890, n: 0.5}
when:
  Placed: "{'n': state.n + 1, 'note': event.data.note + \": yes\"}"
  Sent: |
    event.data
`
	if string(text) != want {
		t.Errorf("%s", text)
	}
	back, err := Split(text, 1<<20)
	if err != nil || len(back) != 1 {
		t.Fatal(back, err)
	}
	same := jsontext.Value(back[0])
	if err := same.Canonicalize(); err != nil {
		t.Fatal(err)
	}
	before := jsontext.Value(object)
	if err := before.Canonicalize(); err != nil || same.String() != before.String() {
		t.Errorf("%s, %v", same, err)
	}
}
