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
		return request.Problemf(api.CodeNotFound, "there is no package %q; available packages: %s", name, strings.Join(clients.Names(), ", "))
	}
	h := x.Header()
	h["Content-Type"] = request.MediaBytes
	h["Content-Length"] = []string{strconv.Itoa(len(content))}
	x.WriteHeader(http.StatusOK)
	return x.Send(content)
}
