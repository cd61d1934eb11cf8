package cloudevent

import (
	"bytes"
	"encoding/json/jsontext"
	"maps"
	"mime"
	"strings"
	"time"

	"cairn/event"
)

// SpellAs rewrites sent to use the representation of stored if both are CloudEvents with the same attributes, so that a
// retry in another content mode is deduplicated. It returns false if the two cannot be equivalent.
func SpellAs(stored, sent *event.Event) bool {
	if stored.Erased { // the remaining fields are compared when the append is proposed again
		sent.ContentType = stored.ContentType
		return true
	}
	storedOriginal, storedOK := originalOf(stored)
	sentOriginal, sentOK := originalOf(sent)
	if !storedOK || !sentOK || !maps.Equal(storedOriginal.texts(stored), sentOriginal.texts(sent)) {
		return false
	}
	sameData := bytes.Equal(storedOriginal.content(stored), sentOriginal.content(sent))
	if sameData {
		sent.ContentType = stored.ContentType
		sent.Data = stored.Data
	}
	sent.Meta = stored.Meta
	return sameData || storedOriginal.hasData && sentOriginal.hasData
}

// texts returns the attributes as normalized strings, which can be compared across content modes.
func (o *original) texts(e *event.Event) map[string]string {
	all := map[string]string{"datacontenttype": mediaJSON}
	if e.ContentType != "" && !jsontext.Value(e.Data).IsValid() {
		all["datacontenttype"] = e.ContentType
	}
	for i := range o.attributes {
		a := &o.attributes[i]
		text := a.text
		if !a.isText {
			text = string(a.raw)
		}
		switch a.name {
		case "time":
			if t, ok := event.RFC3339(text); ok {
				text = t.UTC().Format(time.RFC3339Nano)
			}
		case "datacontenttype":
			text = plainMedia(text)
		}
		all[a.name] = text
	}
	return all
}

// plainMedia returns a media type without charset=utf-8, which is the default.
func plainMedia(s string) string {
	media, params, err := mime.ParseMediaType(s)
	if err != nil {
		return s
	}
	if strings.EqualFold(params["charset"], "utf-8") {
		delete(params, "charset")
	}
	return mime.FormatMediaType(media, params)
}

// content returns the data as it would be sent in binary mode, or nil if there is none.
func (o *original) content(e *event.Event) []byte {
	if !o.hasData {
		return nil
	}
	v := jsontext.Value(bytes.Clone(e.Data))
	if v.Compact(jsontext.PreserveRawStrings(true)) == nil {
		return v
	}
	return e.Data
}
