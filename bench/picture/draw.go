package main

import (
	"fmt"
	"html"
	"strings"

	"cairn/bench/measure"
)

// Sizes in pixels.
const (
	margin     = 20
	nameWidth  = 240
	longestBar = 400
	labelWidth = 60
	lineHeight = 19
	gap        = 10
)

// draw returns the picture. It has its own background, so that it can be read on a dark page.
func draw(jobs []job) string {
	var body strings.Builder
	y := margin
	text := func(x int, attributes, words string) {
		fmt.Fprintf(&body, "<text x=\"%d\" y=\"%d\"%s>%s</text>\n", x, y, attributes, html.EscapeString(words))
	}
	y += gap
	text(margin, ` fill="#57606a"`, tableHeading+"; longer is better. Each group of bars has its own scale.")
	for _, j := range jobs {
		y += gap + lineHeight
		text(margin, ` font-weight="600"`, j.title)
		highest := 0
		for _, b := range j.bars {
			highest = max(highest, b.rate)
		}
		for _, b := range j.bars {
			y += lineHeight
			colour := "#a9b0b8"
			if b.store == cairn {
				colour = "#1f6f5c"
			}
			width := max(1, longestBar*b.rate/highest)
			text(margin, "", b.store)
			fmt.Fprintf(&body, "<rect x=\"%d\" y=\"%d\" width=\"%d\" height=\"14\" rx=\"2\" fill=%q/>\n", margin+nameWidth, y-11, width, colour)
			text(margin+nameWidth+width+6, "", measure.Count(b.rate))
		}
	}
	return fmt.Sprintf(`<svg xmlns="http://www.w3.org/2000/svg" width="%d" height="%d" viewBox="0 0 %[1]d %[2]d" font-family="system-ui, sans-serif" font-size="13" fill="#1f2328">
<rect width="100%%" height="100%%" rx="8" fill="#fff"/>
%s</svg>
`, 2*margin+nameWidth+longestBar+labelWidth, y+margin, body.String())
}
