package apischema

// Whether a read shows its selection as it was at one position.
type Validity struct {
	// Identifies the state that was read. Pass it in an append condition, or as the `basis` parameter of a read that
	// continues from this state. Omitted with `stale`, and before cluster version 9.
	Basis string `json:"basis,omitzero"`
	// Selected events were erased, deleted or upcast after the position of the read, or after its `basis` parameter.
	// Discard any state that you have derived from them, and read again from the start.
	Stale bool `json:"stale,omitzero"`
}
