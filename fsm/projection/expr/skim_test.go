package expr

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math"
	"reflect"
	"strings"
	"testing"
)

var ordinaryObjects = []string{
	`{}`,
	`{"a":-1.50e+3,"b":"a longer text: é, \"\\\n\u00e9\ud83d\ude00","c":[true,false,null,{"a":0,"b":{}},[]]}`,
	`{"c":{"x":1,"y":2},"":0,"b":"plain"}`,
}

// identical compares the representations of two values, on which the steps of an evaluation depend.
func identical(a, b Value) bool {
	return bytes.Equal(a.AppendPacked(nil, math.MaxInt), b.AppendPacked(nil, math.MaxInt))
}

// checkShortcuts compares the faster ways to read a text with those that define the result.
func checkShortcuts(t *testing.T, text []byte) {
	names := []string{"a", "b", "c"}
	whole, wantErr := Parse(text)
	selected, err := ParseMembers(text, names)
	if fmt.Sprint(err) != fmt.Sprint(wantErr) {
		t.Fatalf("%q: got the error %v, want %v", text, err, wantErr)
	}
	if err != nil {
		return
	}
	for _, name := range names {
		got, isSelected := selected.Member(name)
		want, exists := whole.Member(name)
		if isSelected != exists || !identical(got, want) {
			t.Fatalf("%q: member %s = %v, want %v", text, name, got.Any(), want.Any())
		}
	}
	unpacked, _ := CutPacked(string(whole.AppendPacked(nil, math.MaxInt)))
	var want any
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	if err := decoder.Decode(&want); err != nil || !reflect.DeepEqual(unpacked.Any(), want) {
		t.Fatalf("%q: got %v, want %v, %v", text, unpacked.Any(), want, err)
	}
}

func FuzzSkim(f *testing.F) {
	for _, text := range ordinaryObjects {
		f.Add([]byte(text))
	}
	for _, depth := range []int{MaxDepth - 1, MaxDepth} {
		f.Add([]byte(`{"z":` + strings.Repeat("[", depth) + strings.Repeat("]", depth) + "}"))
		f.Add([]byte(strings.Repeat(`{"z":`, depth) + "{}" + strings.Repeat("}", depth)))
	}
	f.Add([]byte(`{"a":1,"\u0061":2}`))
	f.Fuzz(checkShortcuts)
}

func TestSkim_EveryChangedByte(t *testing.T) {
	for _, text := range ordinaryObjects {
		if !new(Skimmer).Skim([]byte(text)) {
			t.Errorf("%s is declined, want it skimmed", text)
		}
		for i := range len(text) {
			checkShortcuts(t, []byte(text[:i]))
			checkShortcuts(t, []byte(text[:i]+text[i+1:]))
			changed := []byte(text)
			for b := range 256 {
				changed[i] = byte(b)
				checkShortcuts(t, changed)
			}
		}
	}
}

func TestMergeReparsed_MatchesRoundTrip(t *testing.T) {
	const stateText = `{"a":1.0,"b":{"c":[2]}}`
	state, _ := Parse([]byte(stateText))
	deep, _ := Parse([]byte(strings.Repeat("[", MaxDepth-1) + strings.Repeat("]", MaxDepth-1)))
	values := []string{
		"null", "true", "state.a", "state.a / 3", "state.a * 1e15", "0.10 + 0.20", "-0.0", `'é\n\u0001"'`, "state", "{}", "deep", "state.?a", "type(1)",
		"timestamp('1969-03-05T08:00:00.5Z')", "duration('-90m')",
	}
	for engine := Doubles; engine <= Newest; engine++ {
		for _, form := range []string{"{'a': %s}", "{'b': %s}", "{'new': %s}", "{'b': {'c': %s}}", "{'a': [{'x': %s}], 'b': 1}"} {
			for _, value := range values {
				source := fmt.Sprintf(form, value)
				p, err := Compile(engine, source, "state", "deep")
				if err != nil {
					t.Fatal(err)
				}
				patch, _, err := p.EvalWithin(maxWork, state, deep)
				if err != nil {
					t.Fatal(err)
				}
				merged, _, _ := Merge(state, patch)
				text, err := merged.AppendJSON(nil, 1000)
				want, _ := Parse(text)
				got, growth, ok := MergeReparsed(state, patch, 1000, func(string) bool { return false })
				got = Settled(got)
				if ok != (err == nil) || ok && (!identical(got, want) || len(stateText)+growth < len(text)) {
					t.Errorf("engine %d, %s: got %v with a growth of %d (ok: %v), want %s, %v", engine, source, got.Any(), growth, ok, text, err)
				}
			}
		}
	}
}
