package server

import (
	"io/fs"
	"path"
	"slices"
	"strconv"
	"strings"
)

// Linux limits memory through control groups, which form a tree of directories. /proc/self/cgroup names the group of
// the process in one of two formats:
//
//	4:memory:/docker/1f3a            version 1, with a line per hierarchy
//	0::/system.slice/cairn.service   version 2, with one hierarchy for all controllers
//
// The limits of a group's ancestors apply too, so readCgroup walks up to the mount point.

// cgroup describes the memory limit that Linux imposes on a process.
type cgroup struct {
	limit     int64 // the lowest limit of the process's cgroup and its ancestors, in bytes; 0 means none
	dedicated bool  // the process has a limited cgroup to itself, as in a container or a service with MemoryMax
}

// unlimited is the threshold above which a number means "no limit". Version 1 reports almost 2^63.
const unlimited = 1 << 60

// readCgroup reads the limit of the calling process from the root file system. Unreadable files impose no limit, which
// also covers other operating systems.
func readCgroup(root fs.FS, pid int) cgroup {
	mount, name, files := memoryHierarchy(root)
	if mount == "" {
		return cgroup{}
	}
	ownDir := path.Join(mount, name)
	if _, err := fs.Stat(root, ownDir); err != nil { // without a cgroup namespace, a container sees its own group as the root
		ownDir = mount
	}

	var group cgroup
	for dir := ownDir; strings.HasPrefix(dir, mount); dir = path.Dir(dir) {
		for _, file := range files {
			limit, err := strconv.ParseInt(readText(root, dir, file), 10, 64) // version 2 reports "max"
			if err != nil || limit >= unlimited {
				continue
			}
			if group.limit == 0 || limit < group.limit {
				group.limit = limit
			}
			if dir == ownDir {
				members := strings.Fields(readText(root, ownDir, "cgroup.procs"))
				group.dedicated = isMainProcess(pid, members)
			}
		}
	}
	return group
}

// memoryHierarchy returns where the memory controller is mounted, the process's group in it, and the files with limits.
func memoryHierarchy(root fs.FS) (mount, name string, files []string) {
	for line := range strings.SplitSeq(readText(root, "proc/self", "cgroup"), "\n") {
		fields := strings.SplitN(line, ":", 3) // hierarchy, controllers, group
		switch {
		case len(fields) < 3:
		case slices.Contains(strings.Split(fields[1], ","), "memory"): // version 1
			return "sys/fs/cgroup/memory", fields[2], []string{"memory.limit_in_bytes"}
		case fields[1] == "": // version 2, unless a later line assigns the controller to version 1
			mount, name = "sys/fs/cgroup", fields[2]
		}
	}
	return mount, name, []string{"memory.max", "memory.high"}
}

// isMainProcess reports whether pid is a container's first process, or shares its cgroup at most with that process.
func isMainProcess(pid int, members []string) bool {
	self := strconv.Itoa(pid)
	hasOthers := slices.ContainsFunc(members, func(member string) bool { return member != self && member != "1" })
	return slices.Contains(members, self) && (pid == 1 || !hasOthers)
}

// readText returns the trimmed contents of a file, or "" if it is unreadable.
func readText(root fs.FS, dir, file string) string {
	text, _ := fs.ReadFile(root, path.Join(dir, file))
	return strings.TrimSpace(string(text))
}
