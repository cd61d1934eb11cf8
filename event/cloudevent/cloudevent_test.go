package cloudevent_test

import (
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json/jsontext"
	"net/http"
	"strings"
	"testing"

	"cairn/event"
	"cairn/event/cloudevent"
)

func TestID(t *testing.T) {
	sum := sha256.Sum256([]byte("\x05\x00\x00\x00/shop7"))
	if got, want := cloudevent.ID("/shop", "7"), base64.RawURLEncoding.EncodeToString(sum[:]); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	if got, want := cloudevent.ID("/shop", "7"), "135v025WwaGX3EmTVXKkzbUIrOiBcR-djf8yPS50Tz0"; got != want {
		t.Errorf("the id of stored events has changed: %s, not %s", got, want)
	}
	if cloudevent.ID("/shop", "7") == cloudevent.ID("/sho", "p7") {
		t.Error("where source ends makes no difference")
	}
}

// structured returns a CloudEvent with the required attributes, and more fields.
func structured(more string) []byte {
	return []byte(`{"specversion":"1.0","type":"T","id":"7","source":"/shop"` + more + `}`)
}

func decode(t *testing.T, more string) event.Event {
	t.Helper()
	e, err := cloudevent.Decode(structured(more))
	if err != nil {
		t.Fatalf("%s: %v", more, err)
	}
	return e
}

func TestAppend_EncodesDecodedEvent(t *testing.T) {
	const place, isJSON = `,"cairnposition":"5","cairnversion":"2"`, `,"datacontenttype":"application/json"`
	for _, test := range []struct {
		in, want  string
		converted bool
	}{
		{in: ``, want: place},
		{in: `,"data":null`, want: isJSON + place + `,"data":null`},
		{in: `,"zone":true,"tries":3,"unset":null`, want: `,"tries":3,"zone":true` + place},
		{in: `,"correlationid":"c","cairnposition":"77"`, want: `,"correlationid":"c"` + place},
		{in: `,"data_base64":"AAEC"`, want: `,"datacontenttype":"application/octet-stream"` + place + `,"data_base64":"AAEC"`},
		{in: `,"dataschema":"urn:old","data":1`, want: isJSON + place + `,"data":1`, converted: true},
	} {
		e := decode(t, test.in)
		e.Position, e.Version = 5, 2
		if got, want := cloudevent.Append(nil, &e, test.converted), structured(test.want); !bytes.Equal(got, want) {
			t.Errorf("got  %s\nwant %s", got, want)
		}
	}
}

func TestDecode_ErrorNamesAttribute(t *testing.T) {
	for more, want := range map[string]string{
		`,"time":"noon"`:                           "time: must be a time",
		`,"Zone":"b"`:                              "Zone: is not a valid attribute name",
		`,"tries":2147483648`:                      "tries: must be an integer",
		`,"data":1,"data_base64":"AA=="`:           "data_base64: can't be combined",
		`,"datacontenttype":"text/plain","data":5`: "data: must be a string",
	} {
		if _, err := cloudevent.Decode(structured(more)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", more, err, want)
		}
	}
}

// A CloudEvent that is retried in binary content mode is normalized to match the one stored in structured mode, unless its
// attributes differ.
func TestSpellAs_OtherMode(t *testing.T) {
	stored := decode(t, `,"subject":"a b","time":"2026-01-31T10:30:00+01:00","tries":3,"data":{"n":1}`)
	for _, test := range []struct {
		header, value string
		same          bool
	}{
		{"Ce-Subject", "a%20b", true},
		{"Ce-Subject", `"a b"`, true},
		{"Content-Type", "application/json; charset=UTF-8", true},
		{"Ce-Tries", "4", false},
		{"Ce-Time", "2026-01-31T10:30:00Z", false},
	} {
		h := http.Header{
			"Ce-Specversion": {"1.0"}, "Ce-Type": {"T"}, "Ce-Id": {"7"}, "Ce-Source": {"/shop"},
			"Ce-Subject": {"a b"}, "Ce-Time": {"2026-01-31T09:30:00Z"}, "Ce-Tries": {"3"},
		}
		h.Set(test.header, test.value)
		sent, err := cloudevent.DecodeBinary(h, []byte(`{"n": 1}`))
		if err != nil {
			t.Fatal(err)
		}
		same := cloudevent.SpellAs(&stored, &sent)
		if same != test.same || same != bytes.Equal(event.AppendJSON(nil, &sent), event.AppendJSON(nil, &stored)) {
			t.Errorf("%+v: got %t, and %s", test, same, event.AppendJSON(nil, &sent))
		}
	}
}

// strict reports whether b is JSON that a node accepts.
func strict(b []byte) bool { return jsontext.Value(b).IsValid() && event.CheckDepth(b) == nil }

// Every event encodes as a valid CloudEvent, whatever its metadata contains.
func FuzzAppend(f *testing.F) {
	f.Add("1", "/s", []byte(`{"cloudevent":{"id":"1","source":"/s","x":1}}`), []byte(`1`), "")
	f.Add("1", "/s", []byte(`{"cloudevent":{"id":"1","source":"/s","data":false,"datacontenttype":"a/b"}}`), []byte(`null`), "")
	f.Add("", "", []byte(`{"cloudevent":[]}`), []byte{1}, "a/b")
	f.Fuzz(func(t *testing.T, id, source string, meta, data []byte, media string) {
		e := event.Event{Stream: "s/ü", Type: "T", ID: cloudevent.ID(source, id), Data: data, ContentType: media, Meta: meta}
		if !strict(meta) || media == "" && !strict(data) {
			return
		}
		out := cloudevent.Append(nil, &e, false)
		if len(out) > e.JSONSize() || !strict(out) {
			t.Fatalf("%d bytes with room for %d: %q", len(out), e.JSONSize(), out)
		}
	})
}
