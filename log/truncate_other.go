//go:build !unix

package eventlog

// truncate is not supported on this platform. It returns false, so the caller writes a truncated copy instead.
func (l *Log) truncate(string, int64) (done bool, err error) { return false, nil }
