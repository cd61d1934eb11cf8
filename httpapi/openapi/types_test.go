package openapi_test

import (
	"encoding/json/v2"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"cairn/httpapi/openapi"
)

// read parses the sources in order. In them, ' represents a backquote.
func read(t *testing.T, sources ...string) openapi.Types {
	dir := t.TempDir()
	for i, source := range sources {
		if err := os.WriteFile(filepath.Join(dir, fmt.Sprint(i, ".go")), []byte(strings.ReplaceAll(source, "'", "`")), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return openapi.Read(filepath.Join(dir, "*.go"))
}

const shop = `package api

// Name is what a thing is called.
//
// This paragraph is for readers of Go.
//
//api:min=1 max=9
type Name string

// Count counts, says a comment for readers of Go.
type Count uint32

type Item struct {
	Name   string 'json:"name" api:"Name"'
	Count  Count  'json:"count,omitzero"' // How many.
	Hidden bool   'json:"hidden" api:"-"'
}

//api:open
type Order struct {
	Item 'api:"-count"'
	Paid bool 'json:"paid,omitzero" api:"required"'
	Note any  'json:"note" api:"optional"'
}

//api:oneOf
type Key struct {
	Number uint
	Text   string
}

type Replaced bool
`

func TestTypes_Of(t *testing.T) {
	types := read(t, shop, "package apischema\ntype Replaced string")
	const name, count = `{"$ref":"#/components/schemas/Name"}`, `{"$ref":"#/components/schemas/Count"}`
	for form, want := range map[string]string{
		"uint64":                     `{"type":"integer","format":"int64","minimum":0}`,
		"uint64 min=1 max=5":         `{"type":"integer","format":"int64","minimum":1,"maximum":5}`,
		"int small default=3":        `{"type":"integer","default":3}`,
		"string enum=hold|skip":      `{"type":"string","enum":["hold","skip"]}`,
		"time.Time":                  `{"type":"string","format":"date-time"}`,
		"[]byte":                     `{"type":"string","format":"byte"}`,
		"map[string]any":             `{"type":"object","additionalProperties":true}`,
		"[]string Name max=3 unique": `{"type":"array","maxItems":3,"uniqueItems":true,"items":` + name + `}`,
		"Name|*Count":                `{"anyOf":[` + name + `,` + count + `]}`,
		"Name inline max=5":          `{"type":"string","description":"What a thing is called.","minLength":1,"maxLength":5}`,
		"Count inline":               `{"type":"integer","format":"int64","minimum":0}`,
		"Key inline":                 `{"oneOf":[{"type":"integer"},{"type":"string"}]}`,
		"Replaced inline":            `{"type":"string"}`,
		"Item inline": `{"type":"object","properties":{"name":` + name + `,"count":{"description":"How many.","allOf":[` + count + `]}},` +
			`"required":["name"],"additionalProperties":false}`,
		"Order inline": `{"type":"object","properties":{"name":` + name + `,"paid":{"type":"boolean"},"note":{}},"required":["name","paid"]}`,
	} {
		if got, err := json.Marshal(types.Of(form)); err != nil || string(got) != want {
			t.Errorf("%s: %v\ngot  %s\nwant %s", form, err, got, want)
		}
	}
}

func TestTypes_Used(t *testing.T) {
	types := read(t, shop)
	if got, want := types.Used(types.Of("[]Item")), []string{"Count", "Item", "Name"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestTypes_Panics(t *testing.T) {
	const form = "package apischema\ntype Name string"
	for want, describe := range map[string]func(){
		"there is no type Missing":     func() { read(t, shop).Of("Missing") },
		"can't be described":           func() { read(t, shop).Of("func()") },
		"two forms have the name Name": func() { read(t, form, form) },
	} {
		t.Run(want, func(t *testing.T) {
			defer func() {
				if got := fmt.Sprint(recover()); !strings.Contains(got, want) {
					t.Errorf("got %s", got)
				}
			}()
			describe()
		})
	}
}
