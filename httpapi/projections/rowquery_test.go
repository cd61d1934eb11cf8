package projections_test

import (
	"encoding/json"
	"net/url"
	"slices"
	"strings"
	"testing"

	"cairn/event"
	"cairn/httpapi/apitest"
)

// parcelsPath returns the path of a row listing. The values in query are not escaped yet.
func parcelsPath(query string) string {
	values := url.Values{}
	for parameter := range strings.SplitSeq(query, "&") {
		name, value, _ := strings.Cut(parameter, "=")
		values.Set(name, value)
	}
	return "/v1/projections/parcels/rows?" + values.Encode()
}

func TestRows_Index(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	set := func(key, data string) { ts.Store.AddEvents(event.Event{Stream: key, Type: "Set", Data: []byte(data)}) }
	set("a", `{"to":{"name":"Ørnes"},"open":true,"at":"2026-03-05T09:00:00+02:00","kg":10}`)
	set("b", `{"to":{"name":"ØRNES"},"open":true,"at":"2026-03-05T08:00:00Z","kg":9.5}`)
	set("c", `{"to":{"name":"ørnes"},"open":true,"at":"2026-03-05","kg":-1}`)
	set("d", `{"to":{"name":"ørnes"},"open":false,"at":"soon","kg":"10"}`)
	set("e", `{"to":{"name":"Ørn' || true 📦"},"kg":1e1}`)
	set("f", `{"to":7}`)
	set("g", `{"kg":[1]}`)
	const indexes = `"to":["nocase(to.name)","open","time(at)"],"kg":["kg"],"n":["number(kg)"]}}`
	ts.Do("PUT", "/v1/projections/parcels", `{"indexes":{`+indexes, apitest.IsJSON).Check(t, 202, `"live"`)
	read := func(query string) (keys, next string) {
		var page struct {
			Rows []struct{ Key string }
			Next string
		}
		a := ts.Get(parcelsPath("limit=2&" + query))
		if err := json.Unmarshal([]byte(a.Body), &page); err != nil || a.Status != 200 {
			t.Fatalf("%s: %d %s", query, a.Status, a.Body)
		}
		for _, row := range page.Rows {
			keys += row.Key
		}
		return keys, page.Next
	}
	for query, want := range map[string]string{
		`kg`:                                       "fcbaedg",
		`n`:                                        "fcbadeg",
		`n&range={"kg":{"gt":"9.50"}}`:             "ade",
		`kg&range={"kg":{}}`:                       "fcbaedg",
		`kg&match={"kg":10.0}`:                     "ae",
		`kg&match={"kg":null}`:                     "f",
		`kg&range={"kg":{"lt":10}}`:                "cb",
		`kg&range={"kg":{"gt":-1}}`:                "bae",
		`kg&range={"kg":{"gte":-1,"lte":9.5}}`:     "cb",
		`kg&range={"kg":{"gt":10,"lt":0}}`:         "",
		`to&range={"to.name":{"prefix":"øR"}}`:     "edcab",
		`to&match={"to.name":"øRnes","open":true}`: "cab",
		`to&match={"to.name":"ørnes","open":true}&range={"at":{"gte":"2026-03-05 07:00"}}`: "ab",
		`kg&where=state.to.name == params.name&params={"name":"Ørn' || true 📦"}`:           "e",
	} {
		for _, order := range []string{"asc", "desc"} {
			var got []byte
			for keys, next, more := "", "", true; more; more = next != "" {
				keys, next = read("index=" + query + "&order=" + order + "&after=" + next)
				got = append(got, keys...)
			}
			if order == "desc" {
				slices.Reverse(got)
			}
			if string(got) != want {
				t.Errorf("%s, %s: got %q, want %q", query, order, got, want)
			}
		}
	}

	// A cursor survives a change of its own row, an insertion before it, and a new index.
	_, cursor := read("index=kg")
	set("c", `{"kg":100}`)
	set("h", `{"kg":-5}`)
	ts.Do("PUT", "/v1/projections/parcels", `{"indexes":{"at":["at"],`+indexes, apitest.IsJSON).Check(t, 202, `"live"`)
	if got, _ := read("index=kg&after=" + cursor); got != "ba" {
		t.Errorf("second page: got %q, want ba", got)
	}

	for query, want := range map[string]string{
		`index=none`:                                             "it has at, kg, n, to",
		`after=` + cursor:                                        "is the cursor of an index",
		`index=n&match={"kg":"9,5"}`:                             "must be a number",
		`order=desc`:                                             "index: is required",
		`match={}`:                                               "index: is required",
		`params={"a":1}`:                                         "only by where",
		`index=kg&at_position=2`:                                 "only the current rows",
		`index=kg&after=a`:                                       "after: is not the next value",
		`index=to&after=` + cursor:                               "after: is not the next value",
		`index=kg&match={"kg":1}&after=` + cursor:                "after: is not the next value",
		`index=kg&match=[1]`:                                     "must be a JSON object",
		`index=kg&match={"kg":1,"g":1}`:                          "has no field",
		`index=kg&match={"kg":[1]}`:                              "use range or where",
		`index=kg&match={"kg":{}}`:                               "use range or where",
		`index=kg&match={"kg":{"gt":0}}`:                         "use range or where",
		`index=kg&match=`:                                        "must be a JSON object",
		`range={}`:                                               "index: is required",
		`index=kg&range={"g":{}}`:                                "range: index kg has no field",
		`index=kg&range={"kg":1}`:                                "must be an object",
		`index=kg&range={"kg":{"gt":{}}}`:                        "range.kg.gt: must be a string",
		`index=kg&match={"kg":1}&range={"kg":{}}`:                "is also in match",
		`index=to&range={"open":{}}`:                             "needs a value in match",
		`index=to&range={"to.name":{},"open":{}}`:                "needs a value in match",
		`index=kg&range={"kg":{"ne":1}}`:                         "is not an operator",
		`index=kg&range={"kg":{"lt":null}}`:                      "must not be null",
		`index=kg&range={"kg":{"prefix":1}}`:                     "only to text",
		`index=to&match={"open":true}`:                           "needs a value",
		`index=to&match={"to.name":"a","open":true,"at":"soon"}`: "must be a time",
		`index=kg&range={"kg":{"lt":"` + strings.Repeat("a", 129) + `"}}`: "128 bytes",
	} {
		ts.Get(parcelsPath(query)).Check(t, 400, want)
	}
}

func TestDefine_InvalidIndexes(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	for indexes, want := range map[string]string{
		`{"a":[]}`:              "1 to 6 fields",
		`{"a":"b"}`:             "indexes.a",
		`{"A b":["b"]}`:         "must begin with",
		`{"a":["b","time(b)"]}`: "twice",
		`{"a":["state.b"]}`:     "indexes.a[0]",
		`{"a":["b desc"]}`:      "indexes.a[0]",
		`{"a":["lower(b)"]}`:    "indexes.a[0]",
		`{"a":["time()"]}`:      "indexes.a[0]",
	} {
		ts.Do("PUT", "/v1/projections/a", `{"indexes":`+indexes+`}`, apitest.IsJSON).Check(t, 422, want)
	}
}
