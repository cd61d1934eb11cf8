package main

import (
	"encoding/json"
	"syscall"
)

// pause sends SIGSTOP, which leaves the process's connections open.
func pause(p *process) { p.signal(syscall.SIGSTOP) }

func resume(p *process) { p.signal(syscall.SIGCONT) }

// containsVersion reports whether a stream page has the given stream version.
func containsVersion(a answer, version uint64) bool {
	var page struct{ Version uint64 }
	return json.Unmarshal(a.body, &page) == nil && page.Version == version
}
