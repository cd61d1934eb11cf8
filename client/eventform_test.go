package client

import (
	"math"
	"reflect"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"cairn/event"
)

// The fast parser and the JSON decoder return the same for all events that a node can send.
func TestEventParser_MatchesDecodeEvent(t *testing.T) {
	plain := []string{"", "a", "order-7", "größer", "a,b]}", "{[", ":", " "}
	data := rapid.SampledFrom([]string{
		`null`, `true`, `7`, `-1.5e3`, `""`, `"a\\"`, `"a\\\"b"`, `"]},"`, `{}`, `[]`, `{"a":[1,{"b":"}"}],"c":true}`, `[[],{},"x"]`,
		`"gr\u00f6\u00dfer \ud83d\ude00"`, `{"größe":0,"a":{"a":"😀"}}`, `{"note":"` + strings.Repeat("0123456789abcdef", 20) + `é"}`,
	})
	check := func(t *rapid.T, text *rapid.Generator[string], isUsual bool) {
		latest := int64(math.MaxInt64)
		if isUsual {
			latest = time.Date(2261, 12, 31, 23, 59, 59, 999_999_999, time.UTC).UnixNano()
		}
		e := event.Event{
			Position: rapid.Uint64Max(1e19-1).Draw(t, "position"), Version: rapid.Uint64Max(1e19-1).Draw(t, "version"),
			Time: rapid.Int64Range(0, latest).Draw(t, "time"), Stream: text.Draw(t, "stream"), Type: text.Draw(t, "type"), ID: text.Draw(t, "id"),
			Schema: rapid.Uint32().Draw(t, "schema"), Tags: rapid.SliceOfN(text, 0, 3).Draw(t, "tags"),
			CorrelationID: text.Draw(t, "correlation"), CausationID: text.Draw(t, "causation"), Compensates: text.Draw(t, "compensates"),
			Data: []byte(data.Draw(t, "data")), By: text.Draw(t, "by"), Erased: rapid.Bool().Draw(t, "erased"),
		}
		if rapid.Bool().Draw(t, "has meta") {
			e.Meta = []byte(`{"by":"{"}`)
		}
		if !isUsual && rapid.Bool().Draw(t, "is binary") {
			e.ContentType, e.Data = "image/png", []byte{0, 1, 2}
		}
		b := event.AppendJSON(nil, &e)
		want, err := event.DecodeEvent(b)
		if err != nil {
			t.Fatal(err)
		}
		var got event.Event
		c := eventParser{parser: parser{rest: b}, stream: "a", by: "a"}
		if c.event(&got); c.failed && isUsual {
			t.Fatalf("the fast parser refuses %s", b)
		}
		if !c.failed && (len(c.rest) > 0 || !reflect.DeepEqual(got, want)) {
			t.Fatalf("%s:\n got %+v\nwant %+v\nleft %s", b, got, want, c.rest)
		}
	}
	t.Run("usual", func(t *testing.T) {
		rapid.Check(t, func(t *rapid.T) { check(t, rapid.SampledFrom(plain), true) })
	})
	t.Run("any", func(t *testing.T) {
		rapid.Check(t, func(t *rapid.T) {
			check(t, rapid.SampledFrom(append(plain, `with "quotes"`, `back\slash\`, "two\nlines")), false)
		})
	})
}

// If the fast decoder accepts a page of events, its result equals that of the general JSON decoder. If nextOf extracts the URL of
// the next page, it equals the decoded one.
func FuzzDecodePage(f *testing.F) {
	const plain = `{"position":1,"stream":"a","version":2,"time":"2026-01-02T03:04:05.000000006Z","id":"x","type":"T","tags":["a","b"],"data":{"a":"\\"}}`
	for _, events := range []string{
		plain, ``, plain + `,` + plain, plain + ` , ` + plain, plain + `,`, `{}`, `{},` + plain, `7`, `{"position":01}`, `{"position":"1"}`, `{"\u0069d":"x"}`, `{"id":"a\"b","x":[1]}`,
		strings.Replace(plain, `{"a":"\\"}`, `[1,"]"] `, 1), strings.Replace(plain, `"a","b"`, ``, 1), strings.Replace(plain, "01-02", "02-30", 1),
		strings.Replace(plain, "2026", "2262", 1), strings.Replace(plain, "2026", "1969", 1), strings.Replace(plain, "03:04", "24:00", 1),
		strings.Replace(plain, `}}`, `},"meta":{"a":1},"by":"me","erased":true}`, 1), strings.Replace(plain, `}}`, `},"meta":[]}`, 1), strings.Replace(plain, `"tags"`, `"schema":4294967296,"tags"`, 1),
	} {
		f.Add([]byte(`{"events":[` + events + `],"version":7,"next":"/v1/events?after=1&limit=1"}`))
	}
	for _, data := range []string{
		`{"a":[1,{"b":"}"}],"c":true}`, `{"a":1,"a":2}`, `{"a":{"a":null},"b":[{"a":0},{"a":0}]}`, `{"a":1,}`, `{"a"}`, `{"\u0061":1}`, `[1,]`, `[1 ]`, "{\n\"a b\": 1}", `[`, `{`, `"`, ``,
		`-`, `-0.10E-07`, `01`, `1.`, `.5`, `1e`, `+1`, `tru`, `falsey`, `null`, `"\ud83d\ude00"`, `"\ud83d"`, `"\ude00\ud83d"`, `"\u12"`, `"\x"`, "\"\xff\"", "\"\xed\xa0\x80\"",
		"\"a\x1f\"", "\"\x7f\"", `"01234567\"01234567é01234567\\"`, strings.Repeat("[", 127) + strings.Repeat("]", 127), strings.Repeat("[", 128) + strings.Repeat("]", 128),
	} {
		f.Add([]byte(`{"events":[` + strings.Replace(plain, `{"a":"\\"}`, data, 1) + `]}`))
	}
	for _, s := range []string{`{"events":[],"head":7}`, "{\"events\":[],\"version\":7}\n", `{"events":[],"version":7}x`, `{"events":[],"events":[]}`, `{"events":[],"next":"a\",\"next\":\"b"}`, `{"events":[]}}`, `{"next":"a"}`, `{"events":null}`, `{"events":[],"x":["],"],"next":"b"}`} {
		f.Add([]byte(s))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		form, events, err := decodePage("n", b)
		form.Events = nil
		if next := nextOf(b); err == nil && next != "" && next != form.Next {
			t.Errorf("%s: next is %q and not %q", b, next, form.Next)
		}
		got, gotEvents, ok := decodeUsualPage(b, make([]event.Event, 1))
		got.Events = nil
		if ok && (err != nil || !reflect.DeepEqual(got, form) || !reflect.DeepEqual(gotEvents, events)) {
			t.Errorf("%s:\n got %+v %+v\nwant %+v %+v, %v", b, got, gotEvents, form, events, err)
		}
	})
}
