package appendjson

import (
	"encoding/json/jsontext"

	"cairn/event"
)

// EncodeConditions returns the JSON of each condition, for a request that embeds them.
func EncodeConditions(all []event.Condition) (encoded []jsontext.Value, err error) {
	for i := range all {
		var w Encoder
		w.condition(&all[i])
		if w.Err != nil {
			return nil, w.Err
		}
		encoded = append(encoded, w.B)
	}
	return encoded, nil
}
