package projections

import (
	"testing"

	"cairn/feature/rows"
	"cairn/fsm/projection"
	"cairn/httpapi/request"
)

func TestEncodeRowPage_MatchesGeneralEncoder(t *testing.T) {
	states := []rows.State{
		{Key: "größe/\"<\n", Row: projection.Row{State: []byte(`{"n":1.50,"t":"a\nb"}`), Events: 2, Last: 7}},
		{Key: "stopped", Init: []byte(`{"n":0}`), Row: projection.Row{Failed: &projection.Failure{Position: 8, Reason: "r"}}},
		{Key: "last", Row: projection.Row{State: []byte(`{}`), Events: 1, Last: 9}},
	}
	for count := range len(states) + 1 {
		page := RowPage{Next: "next", AsOf: 9, Generation: 3}
		got, err := encodeRowPage(&page, states[:count])
		page.Rows = rowsOf(states[:count])
		want, wantErr := request.Encode(&page)
		if string(got) != string(want) || err != nil || wantErr != nil {
			t.Errorf("%d rows: got %s, %v; want %s, %v", count, got, err, want, wantErr)
		}
	}
}
