package admin

import (
	"encoding/json"
	"fmt"
	"net/http"

	"cairn/httpapi/request"
	"cairn/internal/redact"
)

// readSettings handles GET /debug/settings. It exposes no secrets or keys, because settings contain only the paths of
// those files.
func (s *Service) readSettings(x *request.Exchange) error {
	x.LogAct("read the settings")
	all := Settings{Given: map[string]string{}}
	for name, value := range s.options.Settings {
		all.Given[name] = redact.URLs(value)
	}
	body, err := json.Marshal(all)
	if err != nil {
		return fmt.Errorf("encode settings: %w", err)
	}
	return x.Answer(http.StatusOK, request.Newline(body))
}
