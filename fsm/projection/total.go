package projection

// maxDefinitions limits the total size of all definitions, in bytes. Every node compiles all of them at startup, and a
// compiled definition uses about 100 times its size in memory. The limit is checked only before a definition is
// proposed, never for definitions already in the log.
const maxDefinitions = 1 << 20

// CheckTotal returns an error if all definitions together would be too large with d.
func (c *Catalog) CheckTotal(d *Definition) error {
	if c.Defines(d) {
		return nil
	}
	size := len(d.Canonical())
	for name, n := range c.names {
		if name != d.Name {
			size += len(n.newest().Definition().Canonical())
		}
	}
	if size > maxDefinitions {
		return wrong("definition", "would make all definitions together %d bytes large, the limit is %d: delete a projection first", size, maxDefinitions)
	}
	return nil
}
