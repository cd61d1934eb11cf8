package main

import "testing"

func TestCart_RejectsWrongEvents(t *testing.T) {
	c := cart{number: 7, items: 1}
	for name, e := range map[string]struct {
		version uint64
		data    string
	}{
		"doubled":              {1, `{"cart":7,"item":1,"a":"b"}`},
		"after a gap":          {3, `{"cart":7,"item":3,"a":"b"}`},
		"of another stream":    {2, `{"cart":71,"item":2,"a":"b"}`},
		"decided on old state": {2, `{"cart":7,"item":1,"a":"b"}`},
		"cut":                  {2, `{"cart":7,"item":2,"a":"`},
	} {
		if c.add(e.version, []byte(e.data)) == nil {
			t.Fatalf("%s: accepted", name)
		}
	}
	if err := c.add(2, c.next([]string{`"a":"b"}`})); err != nil || c.items != 2 {
		t.Errorf("got %d events, %v", c.items, err)
	}
}
