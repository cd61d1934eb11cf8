package rows

// These limit the work of a query's condition for one page.
const (
	maxChosenRows  = 10_000
	maxChosenSteps = 1 << 23 // projection.Condition evaluation steps; about one second at most
)

// Unjudged counts the rows for which a query's condition could not be evaluated. They are not on the page. Key and Reason are those
// of the first one.
type Unjudged struct {
	Rows        int
	Key, Reason string
}

// choice applies the condition of a query to the rows of a page.
type choice struct {
	q           *Query
	page        *Page
	rows, steps int
}

// ended reports whether the condition has used up the work that one page allows.
func (c *choice) ended() bool {
	return c.q.Where != nil && (c.rows == maxChosenRows || c.steps >= maxChosenSteps)
}

// chooses reports whether a row belongs on the page.
func (c *choice) chooses(s *State) bool {
	if c.q.Where == nil {
		return true
	}
	state := s.Row.State
	if state == nil {
		state = s.Init
	}
	holds, steps, err := c.q.Where.Holds(s.Key, state)
	c.rows++
	c.steps += steps
	if err != nil {
		if c.page.Unjudged.Rows++; c.page.Unjudged.Rows == 1 {
			c.page.Unjudged.Key, c.page.Unjudged.Reason = s.Key, err.Error()
		}
	}
	return holds
}
