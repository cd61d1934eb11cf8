package lab

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"
)

// Retransmitting counts the TCP connections of the clients and the nodes that are still resending lost data. That includes
// connections that their process has closed.
func (l *Lab) Retransmitting() (connections int, err error) {
	count := func() error {
		for _, name := range []string{"tcp", "tcp6"} {
			table, err := os.ReadFile("/proc/thread-self/net/" + name)
			if err != nil && !errors.Is(err, fs.ErrNotExist) { // the kernel may lack IPv6
				return err
			}
			connections += countRetransmitting(string(table))
		}
		return nil
	}

	err = count()
	for _, n := range l.Nodes() {
		err = errors.Join(err, onOwnThread(func() error {
			if err := n.ns.enter(); err != nil {
				return err
			}
			return count()
		}))
	}
	return connections, err
}

// countRetransmitting parses a table in the format of /proc/net/tcp.
func countRetransmitting(table string) (connections int) {
	for line := range strings.Lines(table) {
		var skipped string
		var unacknowledged, unread, timeouts uint64
		_, err := fmt.Sscanf(line, "%s %s %s %s %x:%x %s %x", &skipped, &skipped, &skipped, &skipped, &unacknowledged, &unread, &skipped, &timeouts)
		if err == nil && timeouts > 0 && unacknowledged > 1 { // a SYN or a FIN counts as one byte
			connections++
		}
	}
	return connections
}
