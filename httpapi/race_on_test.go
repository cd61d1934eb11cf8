//go:build race

package httpapi_test

const raceEnabled = true // the race detector changes memory use
