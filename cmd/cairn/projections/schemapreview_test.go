package projections

import (
	"strings"
	"testing"

	"cairn/client"
	"cairn/client/api"
)

func TestPrintUnnamed_Advice(t *testing.T) {
	for _, c := range []struct {
		now          client.TypeSchemas
		then         uint32
		reason, want string
	}{
		{client.TypeSchemas{Newest: 2, Unnamed: 1}, 3, "", `keep "unnamed": 1`},
		{client.TypeSchemas{Newest: 1}, 3, "", `"unnamed": 1 or clients that request schema 1`},
		{client.TypeSchemas{Newest: 2, Unnamed: 1}, 0, "no downcast", "can convert this event"},
		{client.TypeSchemas{Newest: 2}, 2, "", `correct the "downcast"`},
		{client.TypeSchemas{Newest: 2, Unnamed: 1}, 1, "", `correct the "downcast"`},
		{client.TypeSchemas{}, 3, "", "cairn schema list"},
	} {
		var got strings.Builder
		read := api.UnnamedRead{Before: []byte("5"), After: []byte("500"), Reason: c.reason, Schema: c.then}
		printUnnamed(&got, &client.SchemaTrial{Number: 3, Unnamed: &read}, func(string) client.TypeSchemas { return c.now })
		if !strings.Contains(got.String(), c.want) {
			t.Errorf("got %q, want %q", got.String(), c.want)
		}
	}
}
