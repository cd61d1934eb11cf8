package openapi

// This file declares the schemas of package timers that no handler uses; see package apischema.

//api:inline
type TimerEvents map[string]any
