package timers

// The forms that the routes here name. They only describe: see package form.

//api:inline
type TimerEvents map[string]any
