package httpapi

import (
	_ "embed"
	"net/http"

	"cairn/httpapi/request"
)

// openAPIDocument describes every route. It uses OpenAPI 3.0 because client generators support that version best.
//
//go:embed openapi.json
var openAPIDocument []byte

// openAPI handles GET /v1/openapi.json.
func (s *Server) openAPI(x *request.Exchange) error {
	return x.Answer(http.StatusOK, openAPIDocument)
}
