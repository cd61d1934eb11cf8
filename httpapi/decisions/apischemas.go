package decisions

import (
	"cairn/client/api"
	"cairn/httpapi/apischema"
)

// What an event was decided on.
type DecisionPage struct {
	Summary *api.DecisionSummary `json:"summary,omitzero"` // Only on the first page.
	Events  []apischema.Event    `json:"events"`           // The selected events that remain, newest first. Empty for a row.
	Next    apischema.Position   `json:"next,omitzero"`    // The `before` value for the next page. Omitted on the last page.
}
