package apipage

import (
	"fmt"
	"html"
	"strings"
)

// prose converts an OpenAPI description to HTML. Text between backticks becomes code; no other markup is supported.
func prose(text string) string {
	parts := strings.Split(text, "`")
	for i, part := range parts {
		if i%2 == 0 {
			parts[i] = html.EscapeString(part)
		} else {
			parts[i] = code(part)
		}
	}
	return strings.Join(parts, "")
}

func code(value any) string { return "<code>" + html.EscapeString(fmt.Sprint(value)) + "</code>" }

// link returns a link to the heading with this title.
func link(title string) string { return `<a href="#` + anchor(title) + `">` + prose(title) + "</a>" }

// anchor returns the URL fragment for a heading.
func anchor(title string) string {
	return strings.Map(func(c rune) rune {
		switch {
		case c == ' ':
			return '-'
		case c >= 'a' && c <= 'z', c >= '0' && c <= '9', c == '-', c == '_':
			return c
		}
		return -1
	}, strings.ToLower(title))
}

func heading(b *strings.Builder, level int, title string) {
	fmt.Fprintf(b, "<h%d id=%q>%s</h%[1]d>\n", level, anchor(title), prose(title))
}

// paragraph writes HTML as a paragraph, unless it is empty.
func paragraph(b *strings.Builder, content string) {
	if content != "" {
		fmt.Fprintf(b, "<p>%s</p>\n", content)
	}
}

// table writes an HTML table, unless rows is empty. The cells must already be HTML.
func table(b *strings.Builder, title string, rows [][]string) {
	if len(rows) == 0 {
		return
	}
	fmt.Fprintf(b, "<table>\n<tr><th colspan=\"%d\">%s</th></tr>\n", len(rows[0]), title)
	for _, row := range rows {
		fmt.Fprintf(b, "<tr><td>%s</td></tr>\n", strings.Join(row, "</td><td>"))
	}
	b.WriteString("</table>\n")
}
