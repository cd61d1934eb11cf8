package memory

import (
	"strings"
	"testing"
)

// Runs a workflow with a one-hour sleep through the protocol that tests in other languages use.
func TestServe(t *testing.T) {
	const report = `{"report":{"begins":"Placed","worker":"w","fence":99,"attempt":1,`
	talk := [][2]string{
		{`{"next":"1h"}`, `"error":"the first request is define"`},
		{`{"define":{"name":"a-b","key":"order","begins":"Placed"}}`, `the name has a '-'`},
		{`{"define":{"name":"fulfil","key":"order","begins":"Placed"}}`, `"now":"`},
		{`{"append":[{"type":"Placed","tags":["order:7"]}]}`, `"stream":"test"`},
		{`{"next":"2h"}`, `"key":"order:7"},"left":"2h0m0s"`},
		{report + `"position":1,"opens":true}}`, `"ahead":true,"begun":{`},
		{report + `"position":1,"waits":{"limit":"1h"}}}`, `"leave":{"how":"settled"}`},
		{`{"next":"2h"}`, `"left":"1h0m0s"`},
		{`{"settle":{"position":4,"how":"park","reason":"no address"}}`, `"events":[]`},
		{`{"next":"1h"}`, `"problems":[{"position":4,"key":"order:7","reason":"no address"}]`},
		{`{"retry":true}`, `"events":[]`},
		{`{"next":"0s"}`, `"delivery":{"position":4`},
		{`{"nxet":"0s"}`, `"error":`},
	}
	var in, out strings.Builder
	for _, line := range talk {
		in.WriteString(line[0] + "\n")
	}
	if err := Serve(strings.NewReader(in.String()), &out); err != nil {
		t.Fatal(err)
	}
	answers := strings.Split(strings.TrimSpace(out.String()), "\n")
	if len(answers) != len(talk) {
		t.Fatalf("%d answers to %d requests", len(answers), len(talk))
	}
	for i, line := range talk {
		if !strings.Contains(answers[i], line[1]) {
			t.Errorf("%s\ngot  %s\nwant %s", line[0], answers[i], line[1])
		}
	}
}
