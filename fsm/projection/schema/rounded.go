package schema

import (
	"bytes"
	"encoding/json/jsontext"
	"strconv"
)

// sameAsRounded reports whether a stored registration is r with rounded numbers. Up to release 0.2
// `cairn schema put` read numbers of YAML files as int64, uint64 or float64. The same file now gives all
// digits, and must count as the same schema.
func (r *Registration) sameAsRounded(stored *Registration) bool {
	return bytes.Equal(stored.Canonical(), rounded(r.Canonical()))
}

// rounded returns JSON with numbers as a float64 holds them, unless they are an int64 or uint64.
func rounded(value []byte) []byte {
	var b bytes.Buffer
	from, to := jsontext.NewDecoder(bytes.NewReader(value)), jsontext.NewEncoder(&b)
	for {
		token, err := from.ReadToken()
		if err != nil { // must be io.EOF, because value is valid JSON
			return bytes.TrimSpace(b.Bytes())
		}
		if number := token.String(); token.Kind() == '0' && !isInteger(number) {
			short, _ := strconv.ParseFloat(number, 64) // old releases rejected numbers that overflow a float64
			token = jsontext.Float(short)
		}
		if err := to.WriteToken(token); err != nil {
			return nil
		}
	}
}

func isInteger(number string) bool {
	_, signed := strconv.ParseInt(number, 10, 64)
	_, unsigned := strconv.ParseUint(number, 10, 64)
	return signed == nil || unsigned == nil
}
