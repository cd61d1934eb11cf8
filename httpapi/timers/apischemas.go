package timers

// This file declares the OpenAPI schemas of this package's routes. They are only documentation; see package form.

//api:inline
type TimerEvents map[string]any
