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
	if size := c.Size(c.Names()) + c.Growth(d); size > maxDefinitions {
		return wrong("definition", "would make all definitions together %d bytes large, the limit is %d: delete a projection first", size, maxDefinitions)
	}
	return nil
}

// Size returns the total size in bytes of the newest definitions with these names. Unknown names are ignored.
func (c *Catalog) Size(names []string) (size int) {
	for _, name := range names {
		if g := c.Newest(name); g != nil {
			size += len(g.Definition().Canonical())
		}
	}
	return size
}

// Growth returns the number of bytes that d would add to all definitions. It is negative if d replaces a larger one.
func (c *Catalog) Growth(d *Definition) int { return len(d.Canonical()) - c.Size([]string{d.Name}) }

// ExceedsShare reports whether d would grow the definitions of a team, which has the given names, beyond three quarters
// of the space that other teams' definitions leave.
func (c *Catalog) ExceedsShare(d *Definition, team []string) bool {
	own, growth := c.Size(team), c.Growth(d)
	available := maxDefinitions - (c.Size(c.Names()) - own)
	return growth > 0 && own+growth > available*3/4
}
