package expr

// event.history is not one of EventNames, because another member would change the results of stored expressions that use
// the event as a whole. The event's map carries the mark in Value.bits, which maps do not otherwise use.

// WithHistory returns the map of an event for which event.history has the given value.
func (v Value) WithHistory(isHistory bool) Value {
	v.bits = BoolOf(isHistory).bits
	return v
}

// ReadsHistory reports whether the expression reads event.history.
func (p *Program) ReadsHistory() bool {
	r := p.reads["event"]
	return r != nil && r.history
}

// historyMark compiles event.history.
func (c *compiler) historyMark() compiled {
	v, _ := c.lookup("event")
	c.outer(v).history = true
	c.inner = ""
	receiver := variableOf(v)
	return compiled{kinds: setOf(Bool), run: func(f *frame) (Value, error) {
		e, err := receiver.run(f)
		return BoolOf(e.bits == 1), err
	}}
}
