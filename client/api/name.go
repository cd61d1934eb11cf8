package api

// Name is an event type, tag or category that occurs in the log.
type Name struct {
	Name     string `json:"name"`
	Events   uint64 `json:"events"`
	Position uint64 `json:"position"` // Position of the newest event with this name.
}
