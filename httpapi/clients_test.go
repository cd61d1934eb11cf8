package httpapi_test

import (
	"testing"

	"cairn/client/api"
	"cairn/clients"
	"cairn/httpapi/apitest"
)

// A request without a valid file name lists the packages, and needs no token.
func TestClients_ListsPackages(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	ts.Require()
	for _, path := range []string{"/clients", "/clients/", "/clients/other.tgz"} {
		ts.Get(path).CheckProblem(t, 404, api.CodeNotFound, clients.Names()...)
	}
}
