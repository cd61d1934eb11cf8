//go:build race

package eventlog

// stride thins out exhaustive single-goroutine tests, which are slow under the race detector.
const stride = 31
