package server

import (
	"runtime/debug"
	"testing"
	"testing/fstest"
)

func TestTuneRuntime_GOMEMLIMIT(t *testing.T) {
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(-1))
	t.Setenv("GOMAXPROCS", "2")
	for _, want := range []struct {
		variable              string
		nodes                 int
		limit, streams, index int64
	}{
		{"off", 1, 5 << 30, 128 << 20, 0},
		{"5GiB", 1, 5 << 30, 1 << 30, 1 << 30},
		{"5GiB", 32, 5 << 30, 32 << 20, minIndexCache},
		{"1TiB", 1, 1 << 40, maxStreamCache, maxIndexCache},
	} {
		t.Setenv("GOMEMLIMIT", want.variable)
		debug.SetMemoryLimit(want.limit)
		var nodes []*Config
		for range want.nodes {
			nodes = append(nodes, new(Config))
		}
		tuneRuntime(nodes...)
		c, limit := nodes[0], debug.SetMemoryLimit(-1)
		if limit != want.limit || c.StreamCache != want.streams || c.CacheBytes != want.index {
			t.Errorf("got a limit of %d and caches of %d and %d bytes, want %+v", limit, c.StreamCache, c.CacheBytes, want)
		}
	}
}

func TestPlanMemory_Cgroup(t *testing.T) {
	const large, small = "2097152000\n", "524288000\n" // 2,000 and 500 MiB
	type files = map[string]string
	for _, test := range []struct {
		name, groups   string
		pid            int
		files          files
		limit, streams int64 // in MiB
	}{
		{"no cgroups", "", 7, nil, 600, 128},
		{"no limit", "0::/\n", 1, files{"memory.max": "max\n", "cgroup.procs": "1\n"}, 600, 128},
		{"container with a health check", "0::/\n", 1, files{"memory.max": large, "cgroup.procs": "1\n9\n"}, 1800, 360},
		{"container with an init", "0::/\n", 7, files{"memory.max": large, "cgroup.procs": "1\n7\n"}, 1800, 360},
		{"shared container", "0::/\n", 7, files{"memory.max": large, "cgroup.procs": "1\n7\n9\n"}, 600, 128},
		{"throttled service", "0::/a/b\n", 7, files{"a/b/memory.max": large, "a/b/memory.high": small, "a/b/cgroup.procs": "7\n"}, 450, 90},
		{"large slice", "0::/a/b\n", 7, files{"a/memory.max": large, "a/b/cgroup.procs": "7\n"}, 600, 128},
		{"small slice", "0::/a/b\n", 7, files{"a/memory.max": small, "a/b/cgroup.procs": "7\n"}, 450, 90},
		{"version 1", "4:memory:/docker/c\n0::/\n", 1, files{"memory/memory.limit_in_bytes": large, "memory/cgroup.procs": "1\n"}, 1800, 360},
		{"version 1, no limit", "4:memory:/\n", 1, files{"memory/memory.limit_in_bytes": "9223372036854771712\n", "memory/cgroup.procs": "1\n"}, 600, 128},
	} {
		root := fstest.MapFS{"proc/self/cgroup": {Data: []byte(test.groups)}}
		for name, text := range test.files {
			root["sys/fs/cgroup/"+name] = &fstest.MapFile{Data: []byte(text)}
		}
		c := new(Config)
		limit := planMemory([]*Config{c}, readCgroup(root, test.pid))
		if limit>>20 != test.limit || c.StreamCache>>20 != test.streams {
			t.Errorf("%s: got a limit of %d and a stream cache of %d MiB, want %d and %d", test.name, limit>>20, c.StreamCache>>20, test.limit, test.streams)
		}
	}
}
