package main

import (
	"fmt"
	"strings"
)

// Sizes in pixels.
const (
	margin     = 20
	panelWidth = 380
	nameWidth  = 86
	longestBar = 220
	lineHeight = 19
	gap        = 10
)

const panelsPerRow = 2

var colours = map[string]string{"Cairn, Go": "#1f6f5c", "Cairn, HTTP": "#7db8a8", "Postgres": "#a9b0b8", "JetStream": "#a9b0b8", "etcd": "#cfd4da"}

const caption = "Three servers and their clients on two cores, events of 256 bytes, each synced by two servers before it is acknowledged."

// draw returns the picture. It has its own background, so that it can be read on a dark page.
func draw(panels []panel) string {
	var body strings.Builder
	text := func(x, y int, attributes, words string) {
		fmt.Fprintf(&body, "<text x=\"%d\" y=\"%d\"%s>%s</text>\n", x, y, attributes, words)
	}
	var top, bottom int
	for i, p := range panels {
		column := i % panelsPerRow
		if column == 0 {
			top = bottom + margin + lineHeight
		}
		x, y := margin+column*panelWidth, top
		text(x, y, ` font-size="15" font-weight="600"`, p.title)
		for _, j := range p.jobs {
			y += gap + lineHeight
			text(x, y, ` fill="#57606a"`, j.title)
			most := 0.0
			for _, b := range j.bars {
				most = max(most, b.value)
			}
			for _, b := range j.bars {
				y += lineHeight
				width := max(1, int(longestBar*b.value/most))
				text(x, y, "", b.store)
				fmt.Fprintf(&body, "<rect x=\"%d\" y=\"%d\" width=\"%d\" height=\"14\" rx=\"2\" fill=%q/>\n", x+nameWidth, y-11, width, colours[b.store])
				text(x+nameWidth+width+6, y, "", b.label)
			}
		}
		bottom = max(bottom, y)
	}
	bottom += gap + lineHeight
	text(margin, bottom, ` fill="#57606a" font-size="12"`, caption)
	width, height := 2*margin+panelsPerRow*panelWidth, bottom+margin
	return fmt.Sprintf(`<svg xmlns="http://www.w3.org/2000/svg" width="%d" height="%d" viewBox="0 0 %[1]d %[2]d" font-family="system-ui, sans-serif" font-size="13" fill="#1f2328">
<rect width="100%%" height="100%%" rx="8" fill="#fff"/>
%s</svg>
`, width, height, body.String())
}
