package reads_test

import (
	"encoding/json"
	"testing"

	"cairn/httpapi/apitest"
)

// page is a decoded page of events.
type page struct {
	Events []struct {
		Position uint64 `json:"position"`
		Stream   string `json:"stream"`
		Version  uint64 `json:"version"`
	} `json:"events"`
	Streams []struct {
		Stream  string `json:"stream"`
		Version uint64 `json:"version"`
	} `json:"streams"`
	Version *uint64 `json:"version"`
	Head    *uint64 `json:"head"`
	Next    string  `json:"next"`
}

func pageOf(t *testing.T, a apitest.Answer) page {
	t.Helper()
	a.Check(t, 200)
	var p page
	if err := json.Unmarshal([]byte(a.Body), &p); err != nil {
		t.Fatalf("%v: %s", err, a.Body)
	}
	return p
}

func (p page) positions() []uint64 {
	list := []uint64{}
	for _, e := range p.Events {
		list = append(list, e.Position)
	}
	return list
}
