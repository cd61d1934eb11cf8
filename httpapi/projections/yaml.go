package projections

import (
	"net/http"
	"slices"
	"strings"

	"cairn/client/api"
	"cairn/fsm/projection/schema"
	"cairn/httpapi/request"
	"cairn/internal/yamljson"
)

// mediaYAML is the media type for projection definitions in YAML, the format of definition files.
var mediaYAML = []string{"application/yaml"}

// definitionOrder is the order in which a definition's fields are written as YAML.
var definitionOrder = []string{"name", "match", "schemas", "readers", "parts", "key", "init", "when", "ends", "guards", "indexes"}

// readDefinition reads a definition as JSON, or as YAML with one document.
func readDefinition(x *request.Exchange) (*request.Buffer, error) {
	media, err := x.Body.MediaType(request.MediaJSON[0], mediaYAML[0])
	if err != nil {
		return nil, err
	}
	if media == request.MediaJSON[0] {
		return x.Body.ReadJSON(request.MaxDefinition)
	}
	body, err := x.Body.ReadAll(request.MaxDefinition)
	if err != nil {
		return nil, err
	}
	if err := convertYAML(x, body); err != nil {
		body.Release()
		return nil, err
	}
	return body, nil
}

// yamlGrowth is the approximate memory that parsing takes per byte of a YAML text with tiny values.
const yamlGrowth = 128

// convertYAML replaces the YAML in body with JSON, and counts both decoded forms against the memory budget.
func convertYAML(x *request.Exchange, body *request.Buffer) error {
	if err := x.Hold(min(yamlGrowth*len(body.B), int(x.Node.MaxHeldBytes/4))); err != nil {
		return err
	}
	documents, err := yamljson.Split(body.B, 6*request.MaxDefinition) // limits alias expansion; without aliases, the JSON cannot grow beyond this size
	if err != nil {
		return &schema.Error{Message: strings.TrimPrefix(err.Error(), "yaml: ")}
	}
	if len(documents) != 1 {
		return &schema.Error{Message: "must be one definition"}
	}
	body.B = append(body.B[:0], documents[0]...)
	return x.Body.HoldDecoded(body.B)
}

// wantsYAML reports whether a client asks for a definition as YAML.
func wantsYAML(x *request.Exchange, p *request.Params) bool {
	if p.Has("accept") {
		if p.Text("accept") != mediaYAML[0] && p.Text("accept") != request.MediaJSON[0] {
			p.Fault("accept", "must be application/json or application/yaml")
		}
		return p.Text("accept") == mediaYAML[0]
	}
	return slices.Contains(x.Request.Header["Accept"], mediaYAML[0])
}

// answerDefinition responds with the projection's latest definition as YAML, for 'cairn projection apply'.
func (s *Service) answerDefinition(x *request.Exchange, status *ProjectionStatus) error {
	if status.Next != nil {
		status = status.Next
	}
	definition, err := (&api.Projection{Definition: status.Definition, Schemas: status.Schemas}).FullDefinition()
	if err != nil {
		return err
	}
	text, err := yamljson.Write(definition, definitionOrder...)
	if err != nil {
		return err
	}
	return x.AnswerAs(mediaYAML, http.StatusOK, text)
}
