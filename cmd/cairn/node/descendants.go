package node

import (
	"bytes"
	"fmt"
	"os"
	"strconv"
)

// descendantsOf returns the descendants of a process that share its process group, and thus omits daemons. It finds none on
// systems without Linux's /proc.
func descendantsOf(pid int) (found []*os.Process) {
	_, group, err := parentAndGroup(pid)
	if err != nil {
		return nil
	}
	entries, _ := os.ReadDir("/proc") // after an error, use the entries that were read
	children := map[int][]int{}
	for _, entry := range entries {
		other, err := strconv.Atoi(entry.Name())
		if err != nil {
			continue
		}
		if parent, otherGroup, err := parentAndGroup(other); err == nil && otherGroup == group {
			children[parent] = append(children[parent], other)
		}
	}
	for queue := children[pid]; len(queue) > 0; queue = queue[1:] {
		queue = append(queue, children[queue[0]]...)
		// Since Linux 5.3, the handle refers to this process even if its ID is reused.
		if p, err := os.FindProcess(queue[0]); err == nil {
			found = append(found, p)
		}
	}
	return found
}

// parentAndGroup returns the IDs of a process's parent and of its process group.
func parentAndGroup(pid int) (parent, group int, err error) {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return 0, 0, err
	}
	afterName := stat[bytes.LastIndexByte(stat, ')')+1:] // the name may contain spaces and parentheses
	var state string
	_, err = fmt.Sscan(string(afterName), &state, &parent, &group)
	return parent, group, err
}
