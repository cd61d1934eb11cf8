package timers

// This file declares the OpenAPI schemas that only the generator of openapi.json reads; see package form.

//api:inline
type TimerEvents map[string]any
