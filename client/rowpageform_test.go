package client

import (
	"encoding/json/v2"
	"reflect"
	"testing"
)

const healthyRowPage = `{"rows":[{"key":"größe","state":{"n":[1,-2.5,null],"t":"a\nb"},"events":2,"position":7},` +
	`{"key":"b","state":{},"events":1,"position":9}],"next":"b","as_of":9,"generation":3,"count":0}`

func TestParseRowPage_AcceptsHealthyRows(t *testing.T) {
	form, ok := parseRowPage([]byte(healthyRowPage))
	if !ok || len(form.Rows) != 2 || form.Next != "b" {
		t.Errorf("got %+v, %v; want both rows and the next key", form, ok)
	}
}

func FuzzParseRowPage(f *testing.F) {
	f.Add([]byte(healthyRowPage))
	f.Add([]byte(`{"rows":[],"as_of":9,"generation":3}` + "\n"))
	f.Add([]byte(`{"rows":[{"key":"b","state":{},"events":1,"position":9,"failed":{"position":9,"reason":"r"}}],"as_of":9}`))
	f.Add([]byte(`{"rows":[],"rows":[]}`))
	f.Fuzz(func(t *testing.T, body []byte) {
		got, ok := parseRowPage(body)
		if !ok {
			return
		}
		var want rowPageForm
		if err := json.Unmarshal(body, &want); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("the fast path gives %+v, but the general decoder %+v, %v", got, want, err)
		}
	})
}
