package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"time"

	"cairn/bench/local"
	"cairn/bench/measure"
)

// process is what Linux tells of one. Other systems tell nothing, and all figures of this file except the disk are zero there.
type process struct {
	id, parent int
	seconds    float64 // of processor time, with that of its children that have ended
}

func processes() (all []process) {
	files, _ := filepath.Glob("/proc/[0-9]*/stat") // the pattern is valid
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			continue // it has ended
		}
		var p process
		fields := strings.Fields(string(text[bytes.LastIndexByte(text, ')')+1:])) // the name before may have spaces
		p.id, _ = strconv.Atoi(filepath.Base(filepath.Dir(file)))
		p.parent, _ = strconv.Atoi(fields[1])
		for _, field := range fields[11:15] { // utime, stime, cutime and cstime, in hundredths of a second
			n, _ := strconv.Atoi(field)
			p.seconds += float64(n) / 100
		}
		all = append(all, p)
	}
	return all
}

// secondsOf returns the processor time of a process and its children. Postgres has a child for each connection.
func secondsOf(all []process, id int) (seconds float64) {
	for _, p := range all {
		if p.id == id || p.parent == id {
			seconds += p.seconds
		}
	}
	return seconds
}

// usedBy returns the processor time that servers, of which the first one leads, and a caller have used so far.
func usedBy(nodes []*local.Node, caller int) (cpu, error) {
	all := processes()
	used := cpu{leader: secondsOf(all, nodes[0].PID()), clients: secondsOf(all, caller)}
	for _, n := range nodes[1:] {
		used.followers += secondsOf(all, n.PID()) / float64(len(nodes)-1)
	}
	return used, local.Check(nodes...)
}

// awaitRest waits until the servers have done what the last turn left them, such as packing. Otherwise the next store would pay for it.
func awaitRest(ctx context.Context, nodes []*local.Node) error {
	const look = 100 * time.Millisecond
	resting := max(0.025, 0.004*float64(len(nodes))) // CPU seconds of all servers in one look, which allows for scrubbing
	sum := func() (seconds float64) {
		all := processes()
		for _, n := range nodes {
			seconds += secondsOf(all, n.PID())
		}
		return seconds
	}
	for before, begun := sum(), time.Now(); time.Since(begun) < startLimit; {
		if err := errors.Join(measure.Sleep(ctx, look), local.Check(nodes...)); err != nil {
			return err
		}
		now := sum()
		if now-before < resting {
			return nil
		}
		before = now
	}
	return fmt.Errorf("the servers are still busy after %s without clients", startLimit)
}

// memoryOf returns the resident bytes of a server. If it has several processes, what they share counts once.
func memoryOf(n *local.Node) (int64, error) {
	var family []int
	for _, p := range processes() {
		if p.id == n.PID() || p.parent == n.PID() {
			family = append(family, p.id)
		}
	}
	line := regexp.MustCompile(`Rss:\s+(\d+) kB`)
	if len(family) > 1 {
		line = regexp.MustCompile(`Pss:\s+(\d+) kB`)
	}
	sum := int64(0)
	for _, id := range family {
		text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/smaps_rollup", id)) // a child may have ended
		if found := line.FindSubmatch(text); found != nil {
			kibibytes, _ := strconv.ParseInt(string(found[1]), 10, 64) // digits
			sum += kibibytes << 10
		}
	}
	return sum, local.Check(n)
}

// eachFile calls a function for the files below a directory, in which a server may remove files meanwhile.
func eachFile(dir string, f func(fs.FileInfo)) error {
	return filepath.Walk(dir, func(_ string, info fs.FileInfo, err error) error {
		if err == nil && info.Mode().IsRegular() {
			f(info)
		}
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		return err
	})
}

// diskOf returns the bytes that a directory takes on its disk. A file with several names counts once.
func diskOf(dir string) (sum int64, err error) {
	seen := map[uint64]bool{}
	err = eachFile(dir, func(info fs.FileInfo) {
		if stat := info.Sys().(*syscall.Stat_t); !seen[stat.Ino] {
			seen[stat.Ino] = true
			sum += stat.Blocks * 512
		}
	})
	return sum, err
}

// since returns the processor time that was used after an earlier reading.
func (c cpu) since(before cpu) cpu {
	return cpu{c.leader - before.leader, c.followers - before.followers, c.clients - before.clients}
}

// residentBytes returns the resident memory of one process. Unlike memoryOf, it is cheap enough to call during a measurement.
func residentBytes(id int) int64 {
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/statm", id)) // without the file, the result is zero
	var size, resident int64
	_, _ = fmt.Sscan(string(text), &size, &resident)
	return resident * int64(os.Getpagesize())
}
