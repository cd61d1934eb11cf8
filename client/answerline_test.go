package client

import (
	"reflect"
	"strings"
	"testing"
)

// The fast decoder for successful responses matches the JSON decoder.
func TestDecodeAnswer(t *testing.T) {
	const usual = `{"request":17,"status":201,"first_position":5,"last_position":6,"version":3,"versions":{"a-ü 1":3},"time":"2026-01-02T03:04:05.000000006Z","duplicate":false}`
	quick, ok := decodeUsual([]byte(usual))
	if !ok {
		t.Fatal("the fast decoder refuses the usual answer")
	}
	other, err := decodeAnswer("n", []byte(strings.Replace(usual, `,"status"`, `, "status"`, 1)))
	if err != nil || !reflect.DeepEqual(quick, other) || quick.request != 17 || quick.result.Versions["a-ü 1"] != 3 {
		t.Errorf("got  %+v\nwant %+v, %v", quick, other, err)
	}
	for _, change := range []struct{ old, new string }{
		{"201", "200"}, {`false}`, `true}`}, {"3}", `3,"b":7}`}, {"a-ü", `a\n`}, {`"status"`, `"leader":"x","status"`}, {`,"version":3`, ``},
		{`false}`, `false,"new":1}`}, {":17", ":18446744073709551615"},
	} {
		line := strings.Replace(usual, change.old, change.new, 1)
		if _, ok := decodeUsual([]byte(line)); ok {
			t.Errorf("the fast decoder accepts %s", line)
		}
		if a, err := decodeAnswer("n", []byte(line)); err != nil || !a.named || a.result.First != 5 {
			t.Errorf("%s: %+v, %v", line, a, err)
		}
	}
	for i := range len(usual) {
		if _, ok := decodeUsual([]byte(usual[:i])); ok {
			t.Errorf("the fast decoder accepts a part: %s", usual[:i])
		}
	}
	if _, err := decodeAnswer("n", []byte(`{"request":1}`)); err == nil {
		t.Error("an answer without a status was accepted")
	}
}
