package httpapi

import (
	"net/http"
	"strconv"
	"strings"

	"github.com/gorilla/mux"

	"cairn/client/api"
	"cairn/clients"
	"cairn/httpapi/request"
)

// clientPackage handles GET /clients/{file}.
func (s *Server) clientPackage(x *request.Exchange) error {
	name := mux.Vars(x.Request)["file"]
	content := clients.Package(name)
	if content == nil {
		return noPackage("there is no package " + strconv.Quote(name))
	}
	h := x.Header()
	h["Content-Type"] = request.MediaBytes
	h["Content-Length"] = []string{strconv.Itoa(len(content))}
	x.WriteHeader(http.StatusOK)
	return x.Send(content)
}

// clientDirectory responds to a request for /clients/ without a file name.
func clientDirectory(w http.ResponseWriter, _ *http.Request) {
	w.(*request.Exchange).Fail(noPackage("add the name of a package to /clients/"))
}

// noPackage returns a problem that lists the packages.
func noPackage(reason string) error {
	return request.Problemf(api.CodeNotFound, "%s; available packages: %s", reason, strings.Join(clients.Names(), ", "))
}
