package day

import (
	_ "embed"
	"encoding/json"
	"testing"
	"time"
	_ "time/tzdata" // the host may lack a time zone database
)

//go:embed cases.json
var cases []byte

func TestParse(t *testing.T) {
	var all []struct {
		Text, Zone string
		Begin, End time.Time
		Error      bool
	}
	if err := json.Unmarshal(cases, &all); err != nil {
		t.Fatal(err)
	}
	for _, c := range all {
		zone, err := time.LoadLocation(c.Zone)
		if err != nil {
			t.Fatal(err)
		}
		for edge, want := range map[Edge]time.Time{Begin: c.Begin, End: c.End} {
			got, _, _, err := Parse(c.Text, edge, zone)
			if (err != nil) != c.Error || err == nil && !got.Equal(want) {
				t.Errorf("%s of %s in %s: %s, %v; want %s", edge, c.Text, c.Zone, got.UTC(), err, want)
			}
		}
	}
}
