package request

import (
	"slices"
	"strconv"
	"strings"

	"cairn/client/api"
)

// ETag formats a stream version as an HTTP entity tag.
func ETag(version uint64) string { return `"` + strconv.FormatUint(version, 10) + `"` }

// Tags is the value of If-Match or If-None-Match.
type Tags struct {
	Any      bool // the header is the wildcard *
	Versions []uint64
}

// Tags parses the named entity tag header, which holds * or quoted stream versions. It ignores the W/ prefix and
// encoding suffixes such as -gzip, which compressing proxies add.
func (x *Exchange) Tags(name string) (t Tags, err error) {
	text := strings.Join(x.Request.Header[name], ",")
	if strings.TrimSpace(text) == "*" {
		return Tags{Any: true}, nil
	}
	for tag := range strings.SplitSeq(text, ",") {
		tag = strings.TrimPrefix(strings.TrimSpace(tag), "W/")
		if tag == "" {
			continue
		}
		number, hasOpeningQuote := strings.CutPrefix(tag, `"`)
		number, hasClosingQuote := strings.CutSuffix(number, `"`)
		for _, coding := range [...]string{"-gzip", "-br", "-zstd", "-deflate"} {
			number = strings.TrimSuffix(number, coding)
		}
		version, ok := parseNumber(number)
		if !hasOpeningQuote || !hasClosingQuote || !ok {
			return Tags{}, Problemf(api.CodeInvalidRequest, `%s: must be versions in quotes, such as "7", or *`, name)
		}
		t.Versions = append(t.Versions, version)
	}
	if len(t.Versions) == 0 && len(x.Request.Header[name]) > 0 {
		return Tags{}, Problemf(api.CodeInvalidRequest, `%s: must be versions in quotes, such as "7", or *`, name)
	}
	return t, nil
}

func (t *Tags) Match(version uint64) bool { return t.Any || slices.Contains(t.Versions, version) }

// Given reports whether the request has the header.
func (t *Tags) Given() bool { return t.Any || len(t.Versions) > 0 }
