package projections

import (
	"net/http"

	"cairn/client/api"
	"cairn/event"
	"cairn/fsm/projection/schema"
	"cairn/httpapi/request"
)

// This file has the responses to repeated calls. See request.Route.Repeat.

// repeatDefinition responds with the generation that the earlier attempt has defined or found, unless that is gone.
func (s *Service) repeatDefinition(x *request.Exchange, earlier request.Earlier) error {
	name, err := x.PathName()
	if err != nil {
		return err
	}
	generation := earlier.Result
	state, isReplaced, err := s.awaitDefinition(x.Request.Context(), name, generation)
	if err != nil {
		return err
	}
	if isReplaced {
		return request.Problemf(api.CodeNotFound, "generation %d of projection %q was replaced or deleted", generation, name)
	}
	status := http.StatusOK
	if earlier.Changed() {
		status = http.StatusAccepted
	}
	var warnings []string
	if newest := s.Reads.Catalog().Newest(name); newest != nil && newest.ID == generation {
		warnings = s.Reads.Catalog().Warnings(newest)
	}
	x.Header()["Location"] = []string{x.Prefixed("/v1/projections/" + name)}
	return x.AnswerApplied(status, struct {
		Name       string   `json:"name"`
		Generation uint64   `json:"generation"`
		State      string   `json:"state"`
		Warnings   []string `json:"warnings,omitempty"`
	}{name, generation, state, warnings})
}

// repeatSchema responds with the current state of the schema that the earlier attempt has registered or found.
func (s *Service) repeatSchema(x *request.Exchange, earlier request.Earlier) error {
	typ, number, err := pathSchema(x)
	if err != nil {
		return err
	}
	result := registered{created: earlier.Changed()}
	if earlier.Type == event.TypeReleaseStaged {
		result.release = earlier.Position
	} else if !earlier.Changed() {
		result.release = earlier.Result
	}

	catalog := s.Reads.Catalog()
	if ended := catalog.Ended(result.release); ended != nil && ended.Abandoned {
		return &schema.Error{Path: "upcast", Message: ended.Reason}
	}
	r := catalog.Coming().Registration(typ, number)
	if r == nil {
		return request.Problemf(api.CodeNotFound, "there is no schema %d of type %q", number, typ)
	}
	if result, err = s.awaitSchema(x.Request.Context(), r, result); err != nil {
		return err
	}
	return s.answerRegistered(x, typ, number, result)
}
