package agents

import (
	"bytes"
	"encoding/json/jsontext"
	"fmt"
	"slices"

	"cairn/internal/jsonparts"
)

// schema is the part of a tool's JSON Schema that determines which arguments are optional.
type schema struct {
	Required   []string           `json:"required"`
	Properties map[string]*schema `json:"properties"`
	Items      *schema            `json:"items"`
}

// withoutEmpty removes optional arguments and list elements that are "", because many models fill in every argument.
// It copies whatever the schema does not describe, such as the contents of event data, byte for byte.
func (s *schema) withoutEmpty(v jsontext.Value) (jsontext.Value, error) {
	isObject := v.Kind() == '{' && s.Properties != nil
	isList := v.Kind() == '[' && s.Items != nil
	if !isObject && !isList {
		return v, nil
	}

	parts, err := jsonparts.Of(v)
	if err != nil {
		return nil, err
	}
	var kept [][]byte
	for _, part := range parts {
		partSchema := s.Items
		var prefix []byte
		if isObject {
			if prefix, err = jsontext.AppendQuote(nil, part.Name); err != nil {
				return nil, err
			}
			partSchema = s.Properties[part.Name]
			prefix = append(prefix, ':')
		}
		if partSchema != nil {
			if string(part.Value) == `""` && !slices.Contains(s.Required, part.Name) {
				continue
			}
			if part.Value, err = partSchema.withoutEmpty(part.Value); err != nil {
				return nil, err
			}
		}
		kept = append(kept, append(prefix, part.Value...))
	}

	joined := bytes.Join(kept, []byte(","))
	if isList {
		return fmt.Appendf(nil, "[%s]", joined), nil
	}
	return fmt.Appendf(nil, "{%s}", joined), nil
}
