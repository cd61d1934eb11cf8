package cli

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
)

// SchemaFlag maps each event type to the schema version used to append and read it.
type schemaFlag map[string]uint32

// SchemaFlag registers --schema.
func (a *App) SchemaFlag(cmd *cobra.Command) {
	cmd.Flags().Var(&a.schemas, "schema", "schema version for appending and reading an event type,\nsuch as ItemAdded:1; repeatable")
}

func (f *schemaFlag) Set(text string) error {
	at := strings.LastIndexByte(text, ':') // a type may contain colons
	n, err := strconv.ParseUint(text[at+1:], 10, 32)
	if at <= 0 || err != nil || n == 0 {
		return errors.New("must be a type and the number of its schema, such as ItemAdded:1")
	}
	if *f == nil {
		*f = schemaFlag{}
	}
	if before := (*f)[text[:at]]; before != 0 && before != uint32(n) {
		return fmt.Errorf("the type has schema %d already", before)
	}
	(*f)[text[:at]] = uint32(n)
	return nil
}

func (f *schemaFlag) String() string {
	var texts []string
	for _, typ := range slices.Sorted(maps.Keys(*f)) {
		texts = append(texts, fmt.Sprintf("%s:%d", typ, (*f)[typ]))
	}
	return strings.Join(texts, " ")
}

// Type returns the placeholder shown for the flag's value in the help.
func (f *schemaFlag) Type() string { return "TYPE:NUMBER" }
