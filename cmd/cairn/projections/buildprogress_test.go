package projections

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"cairn/client"
)

func TestWatchBuild_WithoutTerminal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const line = "building a: 99 %, 1,200 events/s, 1s left\n"
		for duration, want := range map[time.Duration]string{buildLineEvery - 1: "", 2*buildLineEvery + 1: line + line} {
			var out strings.Builder
			stop := watchBuild(t.Context(), &out, func(context.Context) *client.Projection {
				return &client.Projection{Name: "a", Progress: 0.9999, Rate: 1200, SecondsLeft: 1}
			})
			time.Sleep(duration)
			stop()
			if out.String() != want {
				t.Errorf("output for a build of %s = %q, want %q", duration, &out, want)
			}
		}
	})
}

// The voters decide which build is the slowest. Release 0.9 rejects the query for them, so its own progress decides.
func TestSlowestBuild(t *testing.T) {
	const first = `{"name":"a","state":"building","progress":0.29}`
	const rebuild = `{"name":"b","state":"live","next":{"name":"b","state":"building","progress":1%s}}`
	const voters = `,"slowest_voter":{"node":"n2","progress":0.1,"rate":5000,"seconds_left":90},"unreachable_voters":["n3"]`
	const ignored = `{"name":"c","state":"live"},{"name":"d","state":"building","blocked":{"position":1}}`
	for release, want := range map[string]string{
		"0.10": "building b: 10 %, 5,000 events/s, 1m30s left (slowest voter: n2); no response from n3",
		"0.9":  "building a: 29 %",
	} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			withVoters := r.URL.Query().Has("voters")
			w.Header().Set("Cairn-Node", "n1")
			w.Header().Set("Content-Type", "application/json")
			switch {
			case withVoters && release == "0.9":
				w.Header().Set("Content-Type", "application/problem+json")
				w.WriteHeader(http.StatusBadRequest)
				fmt.Fprint(w, `{"type":"urn:cairn:error:invalid-request","status":400}`)
			case r.URL.Path == "/v1/projections":
				fmt.Fprintf(w, `{"projections":[%s,%s,%s]}`, first, fmt.Sprintf(rebuild, ""), ignored)
			case r.URL.Path == "/v1/projections/a":
				fmt.Fprint(w, first)
			case withVoters:
				fmt.Fprintf(w, rebuild, voters)
			default:
				fmt.Fprintf(w, rebuild, "")
			}
		}))
		defer server.Close()
		c, err := client.New(client.Config{Nodes: []string{server.URL}})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		p := slowestBuild(t.Context(), c)
		if p == nil {
			t.Fatalf("release %s: no build, want %q", release, want)
		}
		if got := buildLine(p); got != want {
			t.Errorf("release %s: line = %q, want %q", release, got, want)
		}
	}
}

func TestGenerationText_PausedLiveProjection(t *testing.T) {
	got := generationText(&client.Projection{Generation: 4, State: client.StateLive, Since: 5, Position: 8, Head: 20, Paused: true})
	want := "generation 4: live since position 5; applied up to 8 of 20, paused until the node has more free disk space"
	if got != want {
		t.Errorf("the status of a paused projection is %q, want %q", got, want)
	}
}
