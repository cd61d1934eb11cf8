package datadir

import (
	"bytes"
	"fmt"
	"os"
	"syscall"
)

// Instance identifies this directory until the machine reboots, or returns "" if that is impossible. A copy has another
// value even if its host name and path are the same. An earlier process with the same value has exited, because it held
// the lock that this one holds now.
func (d *Dir) Instance() string {
	if info, err := d.fs.Stat(d.path); err == nil {
		if stat, ok := info.Sys().(*syscall.Stat_t); ok {
			boot, _ := os.ReadFile("/proc/sys/kernel/random/boot_id") // the inode alone still detects copied files
			return fmt.Sprintf("%s/%d/%d", bytes.TrimSpace(boot), stat.Dev, stat.Ino)
		}
	}
	return ""
}
