package fsmtest

import (
	"fmt"
	"reflect"
	"slices"
	"strings"

	"cairn/fsm/projection"
)

// undescribed lists the fields that may differ between equivalent catalogs.
var undescribed = []string{
	"Catalog.newest",       // is valid only while a schema is being added
	"deletedEvents.Unseen", // equal sets may have different layouts
	// These follow from the text of a definition, or from the list of schemas.
	"source.def", "source.indexes", "source.init", "source.once", "source.compiled", "source.err",
	"Registry.types", "Registry.older", "Registry.unaware", "Registry.cache", "Registry.corrections",
}

// DescribeCatalog returns the fields of a catalog as text, one on each line. It finds them by reflection, so it includes
// those that are added later. It omits the sets of deleted events.
func DescribeCatalog(c *projection.Catalog) string {
	var lines []string
	var describe func(path string, v reflect.Value)
	describe = func(path string, v reflect.Value) {
		switch v.Kind() {
		case reflect.Pointer:
			if !v.IsNil() {
				describe(path, v.Elem())
			}
		case reflect.Struct:
			for i := range v.NumField() {
				name := v.Type().Field(i).Name
				if !slices.Contains(undescribed, v.Type().Name()+"."+name) {
					describe(path+"."+name, v.Field(i))
				}
			}
		case reflect.Map:
			lines = append(lines, fmt.Sprint(path, " is nil: ", v.IsNil()))
			for entry := v.MapRange(); entry.Next(); {
				describe(fmt.Sprintf("%s[%v]", path, entry.Key()), entry.Value())
			}
		case reflect.Slice:
			if v.Type().Elem().Kind() == reflect.Uint8 {
				lines = append(lines, fmt.Sprintf("%s: %q", path, v.Bytes()))
				return
			}
			for i := range v.Len() {
				describe(fmt.Sprintf("%s[%d]", path, i), v.Index(i))
			}
		default:
			lines = append(lines, fmt.Sprintf("%s: %v", path, v))
		}
	}
	describe("catalog", reflect.ValueOf(c))
	slices.Sort(lines)
	return strings.Join(lines, "\n") + "\n"
}
