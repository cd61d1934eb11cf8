package httpapi_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"cairn/event"
	"cairn/httpapi/apitest"
)

const answerKey = "Cairn-Answer-Key: job%2F1"

// answering returns an append to a stream on a fresh read of sources, which are the JSON members of conditions.
func answering(t *testing.T, ts *apitest.Server, stream string, sources ...string) string {
	t.Helper()
	var page struct{ Basis string }
	if err := json.Unmarshal([]byte(ts.Get("/v1/streams/policy/events", ts.Operator()).Body), &page); err != nil {
		t.Fatal(err)
	}
	var conditions []string
	for _, source := range sources {
		conditions = append(conditions, fmt.Sprintf(`{%s,"basis":%q}`, source, page.Basis))
	}
	return fmt.Sprintf(`{"events":[{"stream":%q,"type":"Answered"}],"conditions":[%s]}`, stream, strings.Join(conditions, ","))
}

func TestAnswerKey_Scope(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	ts.Post("/v1/append", apitest.One("policy")).Check(t, 201)
	const policy = `"stream":"policy"`
	ts.Post("/v1/append", answering(t, ts, "a", policy, `"query":{"items":[{"tags":["x","y"]}]}`), answerKey).Check(t, 201)
	ts.Post("/v1/append", answering(t, ts, "b", `"query":{"items":[{"tags":["y","x"]}]}`, policy), "Cairn-Answer-Key: job/1").Check(t, 409, "id-reused")
	ts.Post("/v1/append", answering(t, ts, "b", policy, `"query":{"items":[{"tags":["x"]}]}`), answerKey).Check(t, 201)

	ts.Post("/v1/append", answering(t, ts, "c", policy), "Cairn-Answer-Key: %").Check(t, 400, "percent-encoded")
	ts.Post("/v1/append", apitest.One("c"), answerKey).Check(t, 400, "basis")
	ts.Post("/v1/append", `{"in":"1h","events":[{"stream":"c","type":"T"}]}`, answerKey).Check(t, 400, "immediate")
	ts.Do("POST", "/v1/append", apitest.One("c")+"\n", apitest.IsLines, answerKey).Check(t, 400, "immediate")

	ts.Require()
	for _, tenant := range []string{"acme", "globex"} {
		token := createToken(t, ts, tenant, `"read":["policy"],"tenants":["`+tenant+`."]`)
		ts.Post("/v1/append", answering(t, ts, tenant+".a", policy), answerKey, token).Check(t, 201)
		ts.Post("/v1/append", answering(t, ts, tenant+".b", policy), answerKey, token).Check(t, 409, "id-reused")
	}
}

// Older nodes would store a second answer, so newer ones must too.
func TestAnswerKey_EarlierClusterVersion(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNodeAt(event.ClusterVersionAnswerKeys-1))
	ts.Post("/v1/append", apitest.One("policy")).Check(t, 201)
	for _, stream := range []string{"a", "b"} {
		ts.Post("/v1/append", answering(t, ts, stream, `"stream":"policy"`), answerKey).Check(t, 201)
	}
	ts.Post("/v1/append", apitest.One("c"), answerKey+";scope=token").Check(t, 400, "cluster version 12")
}
