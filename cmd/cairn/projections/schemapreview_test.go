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
		reason, want string
	}{
		{client.TypeSchemas{Newest: 2, Unnamed: 1}, "", `keep "unnamed": 1`},
		{client.TypeSchemas{Newest: 1}, "", `"unnamed": 1 or clients that request schema 1`},
		{client.TypeSchemas{Newest: 2, Unnamed: 1}, "no downcast", "can convert this event"},
		{client.TypeSchemas{}, "", "cairn schema list"},
	} {
		var got strings.Builder
		read := api.UnnamedRead{Before: []byte("5"), After: []byte("500"), Reason: c.reason}
		printUnnamed(&got, &client.SchemaTrial{Number: 3, Unnamed: &read}, func(string) client.TypeSchemas { return c.now })
		if !strings.Contains(got.String(), c.want) {
			t.Errorf("got %q, want %q", got.String(), c.want)
		}
	}
}
