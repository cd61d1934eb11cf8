package node

import (
	"strings"

	"cairn/fsm/access"
)

// logWarnings warns about stored projections, consumer groups and tokens that refer to names that can never match. New
// ones are rejected, so one check after startup is enough.
func (n *Node) logWarnings() {
	warn := func(kind, name string, warnings []string) {
		if len(warnings) > 0 {
			n.options.Logger.Warn("a stored name does not match what it was meant for", "kind", kind, "name", name, "warnings", strings.Join(warnings, " "),
				"hint", "correct the name, and define the projection or group again, or create another token")
		}
	}
	catalog := n.machine.Catalog()
	for _, name := range catalog.Names() {
		warn("projection", name, catalog.Warnings(catalog.Newest(name)))
	}
	for _, g := range n.machine.Groups().All() {
		warn("group", g.Name, g.Warnings())
	}
	for _, c := range n.machine.Access().Callers() {
		warn("token", c.Name, access.Warnings(&c.Rights))
	}
}
