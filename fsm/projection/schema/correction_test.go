package schema

import (
	"fmt"
	"testing"

	"cairn/event"
)

// stepWith returns a registration without restrictions. members are further JSON members, and the example only has to pass.
func stepWith(members, old, converted string) string {
	return fmt.Sprintf(`{"schema":{},%s,"examples":[{"old":%s,"new":%s}]}`, members, old, converted)
}

func TestCorrection_Readers(t *testing.T) {
	const first = `{"schema":{}}`
	tenfold := stepWith(`"upcast":"{'n': data.n * 10}","downcast":"{'n': data.n / 10}"`, `{"n":1}`, `{"n":10}`)
	fix := func(members string) string { return stepWith(`"upcast":"data",`+members, `{"n":1}`, `{"n":1}`) }
	hundredfold := fix(`"from":{"1":"{'n': data.n * 100}"},"downcast":"{'n': data.n / 100}"`)
	type read struct {
		stored    Version
		data      string
		pin       uint32
		converted string
	}
	for name, c := range map[string]struct {
		schemas []string // of type T, except that "merge" renames type O to it
		reads   []read
	}{
		"both directions": {
			[]string{first, tenfold, hundredfold},
			[]read{{Version{"T", 1}, `{"n":5}`, 2, `{"n":500}`}, {Version{"T", 2}, `{"n":500}`, 1, `{"n":5}`}, {Version{"T", 3}, `{"n":500}`, 2, `{"n":500}`}},
		},
		"the latest correction counts": {
			[]string{first, stepWith(`"upcast":"data"`, `{}`, `{}`), tenfold,
				fix(`"from":{"1":"{'n': data.n * 100}","2":"{'n': data.n * 1000}"}`), fix(`"from":{"2":"{'n': data.n * 100}"}`)},
			[]read{{Version{"T", 2}, `{"n":5}`, 3, `{"n":500}`}, {Version{"T", 1}, `{"n":5}`, 3, `{"n":500}`}},
		},
		"before the first schema": {
			[]string{tenfold, fix(`"from":{"0":"{'n': data.n * 100}"}`)},
			[]read{{Version{"T", 0}, `{"n":5}`, 1, `{"n":500}`}},
		},
		"a merged type": {
			[]string{first, tenfold, "merge", hundredfold},
			[]read{{Version{"O", 1}, `{"n":500}`, 1, `{"n":5}`}},
		},
		"a version with other data keeps its fields": {
			[]string{first, stepWith(`"upcast":"{'n': data.n, 'tip': 7}"`, `{"n":1}`, `{"n":1,"tip":7}`),
				stepWith(`"upcast":"{'n': data.n * 10}","downcast":"{'n': data.n / 10}"`, `{"n":1}`, `{"n":10}`), hundredfold},
			[]read{{Version{"T", 1}, `{"n":5}`, 2, `{"n":5,"tip":7}`}},
		},
		"the downcast supplies one that is missing": {
			[]string{first, stepWith(`"upcast":"{'m': data.n}"`, `{"n":1}`, `{"m":1}`), stepWith(`"upcast":"{'n': data.m * 100}"`, `{"m":1}`, `{"n":100}`), hundredfold},
			[]read{{Version{"T", 1}, `{"n":5}`, 2, `{"m":5}`}, {Version{"T", 3}, `{"n":500}`, 2, `{"m":5}`}},
		},
	} {
		t.Run(name, func(t *testing.T) {
			g := Empty()
			register := func(typ, body string) {
				r, err := Parse(typ, g.Newest(typ)+1, []byte(body))
				if err == nil {
					g, err = g.With(r)
				}
				if err != nil {
					t.Fatalf("register %s: %v", body, err)
				}
			}
			for _, body := range c.schemas {
				if body == "merge" {
					register("O", first)
					register("O", stepWith(`"upcast":"data","renamed":"T"`, `{}`, `{}`))
				} else {
					register("T", body)
				}
			}
			for _, r := range c.reads {
				reader, err := g.Reader(map[string]uint32{"T": r.pin})
				if err != nil {
					t.Fatal(err)
				}
				e := &event.Event{Stream: "s", Type: r.stored.Type, Schema: r.stored.Number, Data: []byte(r.data)}
				if err := reader.Upcast(e, 0); err != nil || string(e.Data) != r.converted {
					t.Errorf("%s of {%s} in version %d = %s, %v; want %s", r.data, r.stored, r.pin, e.Data, err, r.converted)
				}
			}
		})
	}
}
