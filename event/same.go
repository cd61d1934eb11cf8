package event

import (
	"bytes"
	"encoding/json/jsontext"
	"io"
	"slices"
	"strconv"
	"strings"
)

// SameContent reports whether two events are semantically equal, for deduplication. It ignores the order of JSON fields
// and of tags, string escapes, number notation (1.0 equals 1), and the difference between empty and absent metadata. It
// does not compare IDs, positions, versions, times or schema versions. If either event is erased, it does not compare
// data and metadata either.
func SameContent(a, b *Event) bool {
	return sameHeader(a, b) && (a.Erased || b.Erased || samePayload(a, b))
}

func samePayload(a, b *Event) bool {
	sameData := bytes.Equal(a.Data, b.Data) || isJSON(a.ContentType) && sameJSON(a.Data, b.Data)
	if !sameData {
		return false
	}
	return bytes.Equal(a.Meta, b.Meta) || sameJSON(orEmpty(a.Meta), orEmpty(b.Meta))
}

// sameHeader compares the content fields that survive an erasure.
func sameHeader(a, b *Event) bool {
	texts := b.Attributes()
	for i, text := range a.Attributes() {
		if *text != *texts[i] {
			return false
		}
	}
	return a.Stream == b.Stream && a.Type == b.Type && sameTags(a.Tags, b.Tags) &&
		sameMedia(a.ContentType, b.ContentType)
}

func sameTags(a, b []string) bool {
	if slices.Equal(a, b) {
		return true
	}
	if len(a) != len(b) {
		return false
	}
	return slices.Equal(slices.Sorted(slices.Values(a)), slices.Sorted(slices.Values(b)))
}

// sameMedia compares media types, ignoring case and spaces. The multipart boundary is case-sensitive, but it also
// appears in the data, which is compared separately.
func sameMedia(a, b string) bool {
	return a == b || strings.EqualFold(strings.ReplaceAll(a, " ", ""), strings.ReplaceAll(b, " ", ""))
}

// isJSON reports whether a media type denotes JSON: either the empty default, or a type with the +json suffix (RFC
// 6839).
func isJSON(media string) bool {
	media, _, _ = strings.Cut(media, ";")
	return media == "" || strings.HasSuffix(strings.ToLower(strings.TrimSpace(media)), "+json")
}

func orEmpty(meta []byte) []byte {
	if len(meta) == 0 {
		return []byte("{}")
	}
	return meta
}

// sameJSON reports whether two texts are the same JSON value. It is false if one is not valid JSON
// or has duplicate names.
func sameJSON(a, b []byte) bool {
	aDecoder, aErr := tokens(a)
	bDecoder, bErr := tokens(b)
	if aErr != nil || bErr != nil {
		return false
	}
	for {
		aToken, aErr := aDecoder.ReadToken()
		bToken, bErr := bDecoder.ReadToken()
		switch {
		case aErr != nil || bErr != nil:
			return aErr == io.EOF && bErr == io.EOF
		case aToken.Kind() != bToken.Kind():
			return false
		case aToken.Kind() == '"' && aToken.String() != bToken.String():
			return false
		case aToken.Kind() == '0' && !sameNumber(aToken.String(), bToken.String()):
			return false
		}
	}
}

// tokens returns a decoder for a JSON value whose members are sorted by name.
func tokens(b []byte) (*jsontext.Decoder, error) {
	v := jsontext.Value(bytes.Clone(b))
	if err := v.Format(jsontext.ReorderRawObjects(true)); err != nil {
		return nil, err
	}
	return jsontext.NewDecoder(bytes.NewReader(v)), nil
}

// sameNumber compares JSON numbers as decimals of any length. A number whose exponent has more than
// 61 bits equals only the same text.
func sameNumber(a, b string) bool {
	if a == b {
		return true
	}
	x, errX := parseDecimal(a)
	y, errY := parseDecimal(b)
	return errX == nil && errY == nil && x == y
}

// decimal is 0.digits × 10^exponent. Its digits neither begin nor end with a 0, so that equal
// numbers have equal decimals. For example, 12.50 and 1.25e1 both have the digits "125" and the exponent 2.
type decimal struct {
	negative bool
	digits   string
	exponent int64
}

func parseDecimal(s string) (decimal, error) {
	s, negative := strings.CutPrefix(s, "-")
	mantissa, power := s, "0"
	if i := strings.IndexAny(s, "eE"); i >= 0 {
		mantissa, power = s[:i], s[i+1:]
	}
	whole, fraction, _ := strings.Cut(mantissa, ".")
	digits := strings.TrimLeft(whole+fraction, "0")
	if digits == "" {
		return decimal{}, nil
	}

	const exponentBits = 62 // leaves room for the addition below
	exponent, err := strconv.ParseInt(power, 10, exponentBits)
	exponent += int64(len(digits) - len(fraction))
	return decimal{negative, strings.TrimRight(digits, "0"), exponent}, err
}
