package cloudevent

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"mime"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"cairn/event"
)

// Events can be appended and read as CloudEvents 1.0 (https://cloudevents.io); examples/cloudevents/README.md describes
// the mapping. Attributes that have no corresponding Event field are stored in the event's metadata:
//
//	{"cloudevent":{"id":…,"source":…,"subject":…,…}}
//
// Names are sorted, and each value is a string, a boolean or an integer. "data":false marks a CloudEvent without data,
// as distinct from one whose data is null.

const (
	// MaxAttribute is the size limit in bytes for attributes that have no specific limit.
	MaxAttribute = 16 << 10

	mediaJSON     = "application/json"
	specVersion   = "1.0"
	metaMember    = "cloudevent"
	noData        = "data" // no attribute may have this name
	OpaqueContent = "application/octet-stream"
)

// attribute is a context attribute of a CloudEvent.
type attribute struct {
	name   string
	raw    []byte // value as canonical JSON
	text   string
	isText bool
}

type attributes []attribute

// elsewhere lists the attributes that are not stored in metadata, because they map to Event fields or are generated on
// reads.
var elsewhere = []string{"specversion", "type", "correlationid", "causationid", "cairnposition", "cairnversion", "cairnby", upcastError, erased, history}

// attributeRules holds the validation rules for standard attributes, all of which must be non-empty strings.
var attributeRules = map[string]struct {
	limit int                       // maximum size in bytes
	fault func(value string) string // optional validator that returns an error message, or "" if valid
}{
	"specversion":     {limit: MaxAttribute},
	"id":              {limit: MaxAttribute},
	"source":          {limit: MaxAttribute, fault: faultOfReference},
	"type":            {limit: event.MaxType},
	"subject":         {limit: MaxAttribute},
	"time":            {limit: MaxAttribute, fault: faultOfTime},
	"dataschema":      {limit: MaxAttribute, fault: faultOfURI},
	"datacontenttype": {limit: event.MaxContentType, fault: faultOfMedia},
	"correlationid":   {limit: event.MaxID},
	"causationid":     {limit: event.MaxID},
}

func faultOfReference(s string) string {
	if _, err := url.Parse(s); err != nil {
		return "must be a URI-reference (RFC 3986)"
	}
	return ""
}

func faultOfURI(s string) string {
	if u, err := url.Parse(s); err != nil || !u.IsAbs() {
		return "must be a URI with a scheme (RFC 3986)"
	}
	return ""
}

func faultOfTime(s string) string {
	if _, ok := event.RFC3339(s); !ok {
		return "must be a time such as 2026-01-31T09:30:00Z (RFC 3339)"
	}
	return ""
}

func faultOfMedia(s string) string {
	if media, _, err := mime.ParseMediaType(s); err != nil || !strings.Contains(media, "/") {
		return "must be a media type such as image/png"
	}
	return ""
}

// isJSONMedia reports whether a media type denotes JSON, which is the default if it is empty.
func isJSONMedia(s string) bool {
	if s == "" {
		return true
	}
	media, _, err := mime.ParseMediaType(s)
	_, subtype, _ := strings.Cut(media, "/")
	return err == nil && (subtype == "json" || strings.HasSuffix(subtype, "+json"))
}

// add adds an attribute from its JSON value, without retaining raw. A null value means that the attribute is absent.
// Errors do not include the attribute name.
func (as *attributes) add(name string, raw []byte) error {
	switch raw[0] {
	case 'n':
		return checkAttributeName(name)
	case '"':
		text, err := jsontext.AppendUnquote(nil, raw)
		if err != nil {
			return err
		}
		return as.addText(name, string(text))
	case 't', 'f':
		return as.put(attribute{name: name, raw: slices.Clone(raw)})
	case '[', '{':
		return errors.New("must be a string, a boolean or an integer")
	}
	n, err := strconv.ParseInt(string(raw), 10, 32)
	if err != nil {
		return errors.New("must be an integer of 32 bits; send other numbers as strings")
	}
	return as.put(attribute{name: name, raw: strconv.AppendInt(nil, n, 10)})
}

func (as *attributes) addText(name, text string) error {
	if !utf8.ValidString(text) {
		return errors.New("must be UTF-8")
	}
	if strings.ContainsFunc(text, isNoText) {
		return errors.New("must not contain control characters or noncharacters of Unicode")
	}
	return as.put(attribute{name: name, raw: appendText(nil, text), text: text, isText: true})
}

func (as *attributes) put(a attribute) error {
	*as = append(*as, a)
	return checkAttributeName(a.name)
}

func checkAttributeName(name string) error {
	isInvalid := func(r rune) bool { return (r < 'a' || r > 'z') && (r < '0' || r > '9') }
	if name == "" || strings.ContainsFunc(name, isInvalid) || name == noData {
		return fmt.Errorf("is not a valid attribute name: use only a-z and 0-9, and not %q", noData)
	}
	return nil
}

// isNoText reports whether r is forbidden in CloudEvents strings.
func isNoText(r rune) bool {
	isControl := r < 0x20 || 0x7f <= r && r < 0xa0
	isNoncharacter := 0xfdd0 <= r && r <= 0xfdef || r&0xfffe == 0xfffe
	return isControl || isNoncharacter
}

// check returns an error for the first attribute that breaks a rule.
func (as attributes) check() error {
	for i := range as {
		attr := &as[i]
		rule, known := attributeRules[attr.name]
		switch {
		case !known:
			rule.limit = MaxAttribute
		case !attr.isText:
			return &event.InvalidError{Field: attr.name, Reason: "must be a string"}
		case attr.text == "":
			return &event.InvalidError{Field: attr.name, Reason: "must not be empty"}
		}
		if len(attr.text) > rule.limit {
			return &event.TooLargeError{Field: attr.name, Size: len(attr.text), Limit: rule.limit}
		}
		if rule.fault != nil {
			fault := rule.fault(attr.text)
			if fault != "" {
				return &event.InvalidError{Field: attr.name, Reason: fault}
			}
		}
	}
	return nil
}

// text returns the value of the named string attribute, or "" if there is none.
func (as attributes) text(name string) string {
	for i := range as {
		if as[i].name == name {
			return as[i].text
		}
	}
	return ""
}

// ID derives the event ID of a CloudEvent from its source and id, which together identify it, so that retries are
// deduplicated. The result is the unpadded base64url encoding of the SHA-256 of len(source) as a little-endian uint32,
// source, and id.
func ID(source, id string) string {
	b := binary.LittleEndian.AppendUint32(nil, uint32(len(source)))
	b = append(b, source...)
	b = append(b, id...)
	sum := sha256.Sum256(b)
	return base64.RawURLEncoding.EncodeToString(sum[:])
}

func appendText(dst []byte, s string) []byte {
	quoted, _ := jsontext.AppendQuote(dst, s) // the error only reports that invalid UTF-8 was replaced
	return quoted
}
