package client

import (
	"strings"
	"testing"
)

func TestWithRecord_ReplacesOnlyRecords(t *testing.T) {
	const record = `{"streams":["a"]}`
	meta := func(value string) string { return `{"decided_on":` + value + `}` }
	for _, own := range []string{`"2026-03-01"`, `null`, `{}`, `{"row":7}`, `{"streams":[1]}`, `{"streams":["b"],"by":"ann"}`} {
		got, err := withRecord([]byte(meta(own)), []byte(record))
		if err == nil || !strings.Contains(err.Error(), "decided_on") {
			t.Errorf("%s: got %s, %v, want an error that names the field", own, got, err)
		}
	}
	for _, copied := range []string{`{"streams":["b"]}`, `{"query":{}}`, `{"row":{"projection":"p","key":"k"}}`} {
		got, err := withRecord([]byte(meta(copied)), []byte(record))
		if err != nil || string(got) != meta(record) {
			t.Errorf("%s: got %s, %v, want %s", copied, got, err, meta(record))
		}
	}
}
