package sqlcache

import (
	"slices"
	"testing"

	"cairn/event"
)

// A query creates only the missing indexes that it may use, and reports each stage.
func TestAsk_Stages(t *testing.T) {
	s := openShop(t)
	s.add("order-1", "Placed", `{"paid":5}`)
	const loading, running = "updating the table events", "running the query"
	for _, test := range []struct {
		query string
		want  []string
	}{
		{"select sum(data->>'paid') from events", []string{loading, running}},
		{`select 1 from events e where e."Stream" = 'order-1'`, []string{loading, "indexing the events by stream", running}},
		{"select stream, id from events", []string{loading, "indexing the events by id", running}},
		{"select * from orders", []string{"updating the table orders", running}},
	} {
		var got []string
		_, _, err := s.try(t.Context(), Question{Query: test.query, Progress: func(p Progress) { got = append(got, p.Stage) }})
		if err != nil || !slices.Equal(got, test.want) {
			t.Errorf("%s: got the stages %q and error %v, want %q", test.query, got, err, test.want)
		}
	}
}

// The progress of a later query covers only the events that the cache lacks.
func TestAsk_ProgressOfEvents(t *testing.T) {
	s := openShop(t)
	var got []Progress
	for range 2 {
		for range 4 {
			s.Add(slices.Repeat([]event.Event{{Stream: "visit-1", Type: "Seen"}}, eventsPerReport/2)...)
		}
		got = nil
		if _, _, err := s.try(t.Context(), Question{Query: "select count(*) from events", Progress: func(p Progress) { got = append(got, p) }}); err != nil {
			t.Fatal(err)
		}
	}
	if want := (Progress{"updating the table events", eventsPerReport, 0.5}); !slices.Contains(got, want) {
		t.Errorf("got %v, want it to contain %v", got, want)
	}
}

func TestAsk_History(t *testing.T) {
	s := openShop(t)
	s.add("order-1", "Placed", "{}")
	s.Add(event.Event{Stream: "order-2", Type: "Placed", Data: []byte("{}"), History: true})
	s.expectOf(Question{Query: "select stream from events where is_history"}, "order-2;")
}
