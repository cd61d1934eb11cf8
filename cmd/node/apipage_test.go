package main

import (
	"encoding/json"
	"regexp"
	"strings"
	"testing"
)

// checkAPIPage checks that /docs lists every route and has no broken internal links.
func checkAPIPage(t *testing.T, p *process) {
	var document struct{ Paths map[string]map[string]any }
	must(t, json.Unmarshal(p.mustGet("/v1/openapi.json").body, &document))
	page := string(p.mustGet("/docs").body)
	for path, methods := range document.Paths {
		for method := range methods {
			if title := strings.ToUpper(method) + " " + path; method != "parameters" && !strings.Contains(page, ">"+title+"</h3>") {
				t.Errorf("the page lacks %s", title)
			}
		}
	}
	links := regexp.MustCompile(`href="#([^"]*)"`).FindAllStringSubmatch(page, -1)
	for _, link := range links {
		if n := strings.Count(page, ` id="`+link[1]+`"`); n != 1 {
			t.Errorf("%d headings are called %s", n, link[1])
		}
	}
	if len(links) < 100 {
		t.Errorf("the page has only %d links", len(links))
	}
}
