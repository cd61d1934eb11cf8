package event

import "unicode/utf8"

// Shorten truncates e for a preview. JSON data longer than most bytes is cut at a rune boundary, and oversized binary
// data or metadata is dropped. DataSize and MetaSize record the original sizes. The underlying byte arrays are not
// modified.
func (e *Event) Shorten(most int) {
	if size := len(e.Data); size > most {
		e.DataSize = uint32(size)
		end := most
		for end > 0 && !utf8.RuneStart(e.Data[end]) {
			end--
		}
		e.Data = e.Data[:end]
		if e.ContentType != "" {
			e.Data = nil
		}
	}
	if size := len(e.Meta); size > most {
		e.MetaSize, e.Meta = uint32(size), nil
	}
}
