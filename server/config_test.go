package server

import (
	"log/slog"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
)

// environment is a getenv of fixed variables.
func environment(pairs ...string) func(string) string {
	m := map[string]string{}
	for _, p := range pairs {
		k, v, _ := strings.Cut(p, "=")
		m[k] = v
	}
	return func(name string) string { return m[name] }
}

func writeFile(t *testing.T, text string) string {
	t.Helper()
	name := filepath.Join(t.TempDir(), "node.yaml")
	if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return name
}

func TestConfig_Defaults(t *testing.T) {
	cmd, err := parseCommand(nil, environment())
	if err != nil {
		t.Fatal(err)
	}
	c := cmd.config
	if c.Dir != "./data" || c.HTTP != "127.0.0.1:7070" || c.Cluster.Raft.Bind != "127.0.0.1:7071" || c.Cluster.Gossip.Bind != "127.0.0.1:7072" || c.Cluster.Expect != 1 || len(c.Cluster.Join) != 0 {
		t.Errorf("defaults are %+v", c)
	}
	if got := c.HTTPURL(); got != "http://127.0.0.1:7070" {
		t.Errorf("HTTPURL = %s", got)
	}
}

func TestConfig_Precedence(t *testing.T) {
	file := writeFile(t, "data: /file\nexpect: 3\nid: from-file\nsegment_size: 4KiB\njoin:\n  - a:1\n  - b:2\nlog_level: warn\n")
	env := environment("CAIRN_CONFIG="+file, "CAIRN_EXPECT=5", "CAIRN_ID=from-env", "CAIRN_SAVEPOINT_BYTES=8192")
	cmd, err := parseCommand([]string{"-id", "from-flag", "--snapshot-bytes=1MiB"}, env)
	if err != nil {
		t.Fatal(err)
	}
	c := cmd.config
	if c.Dir != "/file" || c.Cluster.Expect != 5 || c.ID != "from-flag" {
		t.Errorf("data %s of the file, expect %d of the environment, id %s of the flag", c.Dir, c.Cluster.Expect, c.ID)
	}
	if c.Cluster.SegmentSize != 4096 || c.SavepointBytes != 8192 || c.Cluster.SnapshotBytes != 1<<20 || c.LogLevel != slog.LevelWarn {
		t.Errorf("sizes %d %d %d, level %v", c.Cluster.SegmentSize, c.SavepointBytes, c.Cluster.SnapshotBytes, c.LogLevel)
	}
	if !slices.Equal(c.Cluster.Join, []string{"a:1", "b:2"}) {
		t.Errorf("join = %q", c.Cluster.Join)
	}
}

// Every setting can be set by a flag, an environment variable and the config file.
func TestConfig_EverySettingFromEverySource(t *testing.T) {
	example := map[string]string{
		"data": "/d", "http": "127.0.0.1:9001", "raft": "127.0.0.1:9002", "gossip": "127.0.0.1:9003", "expect": "3", "join": "h:1", "id": "n1",
		"advertise-http": "h:1", "advertise-raft": "h:2", "advertise-gossip": "h:3", "secret-file": "/s", "witness-file": "/w", "archive": "s3://b/c", "node-cert": "/c", "node-key": "/k", "node-ca": "/a", "segment-size": "8192",
		"savepoint-bytes": "8193", "snapshot-bytes": "8194", "trailing-bytes": "8195", "file-rate": "8196", "scrub-rate": "8197", "stream-cache": "8198", "log-level": "error", "log-format": "json",
		"upgrade-after": "0s", "keep-deleted": "2h", "wipe-deadline": "10m", "heartbeat-timeout": "3s", "replace-after": "90s", "leaderless-after": "2s", "leaderless-tokens": "5m", "slow-after": "3s", "drain": "7s", "hosts": "events.example,other", "disk-reserve": "128MiB", "auth": "false",
		"tls-cert": "/c", "tls-key": "/k", "allow-origin": "https://app.example", "advertise": "cairn-1",
		"standby": "true", "maintenance": "true", "zone": "eu-west-1a", "leader-zone": "eu-west-1b",
	}
	together := []string{"secret-file", "node-cert", "node-key", "node-ca", "advertise"} // each requires the preceding ones
	for _, s := range settings {
		value, ok := example[s.name]
		if !ok {
			t.Errorf("no example for -%s", s.name)
			continue
		}
		want := defaultConfig()
		if err := want.set(s.name, value); err != nil {
			t.Fatalf("-%s %s: %v", s.name, value, err)
		}
		var others []string
		if slices.Contains(together, s.name) {
			for _, name := range together {
				if name != s.name {
					if err := want.set(name, example[name]); err != nil {
						t.Fatal(err)
					}
					others = append(others, variable(name)+"="+example[name])
				}
			}
		}
		want.applyAdvertise()
		for source, parse := range map[string]func() (command, error){
			"flag": func() (command, error) { return parseCommand([]string{"-" + s.name, value}, environment(others...)) },
			"env": func() (command, error) {
				return parseCommand(nil, environment(append(others, variable(s.name)+"="+value)...))
			},
			"file": func() (command, error) {
				return parseCommand([]string{"-config", writeFile(t, key(s.name)+": "+value+"\n")}, environment(others...))
			},
		} {
			cmd, err := parse()
			if err != nil {
				t.Errorf("%s from %s: %v", s.name, source, err)
			}
			if got := cmd.config.API.Settings[s.name]; got != value {
				t.Errorf("%s from %s is reported as %q", s.name, source, got)
			}
			cmd.config.origin, want.origin, cmd.config.API.Settings = nil, nil, nil
			if got := cmd.config; !equalConfig(got, want) {
				t.Errorf("%s from %s gives %+v, want %+v", s.name, source, got, want)
			}
		}
		if !strings.Contains(helpText(), "  -"+s.name+" "+s.value) {
			t.Errorf("-help does not tell of -%s", s.name)
		}
	}
}

func equalConfig(a, b Config) bool {
	same := slices.Equal(a.Cluster.Join, b.Cluster.Join) // treats nil and empty as equal
	a.Cluster.Join, b.Cluster.Join = nil, nil
	return same && reflect.DeepEqual(a, b)
}

func TestConfig_Faults(t *testing.T) {
	for _, tt := range []struct {
		name string
		args []string
		env  []string
		file string
		want []string // substrings that the message must contain
	}{
		{"unknown flag", []string{"-dtaa", "x"}, nil, "", []string{"there is no flag -dtaa (did you mean -data?); see", "cairn-node -help"}},
		{"unknown flag, nothing near", []string{"-frobnicate=1"}, nil, "", []string{"there is no flag -frobnicate; see"}},
		{"no flag at all", []string{"start"}, nil, "", []string{`"start" is not a flag`}},
		{"value missing", []string{"-data"}, nil, "", []string{"-data needs a value"}},
		{"bad number", []string{"-expect", "many"}, nil, "", []string{`-expect: "many" is not a number`}},
		{"bad size", []string{"-segment-size", "4kb"}, nil, "", []string{`-segment-size: "4kb" is not a size`}},
		{"size too small", []string{"-segment-size", "10"}, nil, "", []string{"-segment-size: 10 bytes is not between"}},
		{"bad time", []string{"-replace-after", "10"}, nil, "", []string{`-replace-after: "10" is not a time`}},
		{"time before now", []string{"-upgrade-after", "-1s"}, nil, "", []string{"-upgrade-after: -1s is negative"}},
		{"no heartbeat timeout", []string{"-heartbeat-timeout", "0"}, nil, "", []string{"-heartbeat-timeout: must be between 500ms and 10s"}},
		{"long heartbeat timeout", []string{"-heartbeat-timeout", "11s"}, nil, "", []string{"-heartbeat-timeout: must be between 500ms and 10s"}},
		{"replaced during a stall", []string{"-heartbeat-timeout", "8s", "-replace-after", "6s"}, nil, "", []string{"-replace-after: 6s is less than -heartbeat-timeout"}},
		{"time too short", []string{"-replace-after", "1s"}, nil, "", []string{"-replace-after: 1s is less than 5s"}},
		{"bad address", []string{"-http", "7070"}, nil, "", []string{`-http: "7070" is not an address`}},
		{"port 0", []string{"-raft", "127.0.0.1:0"}, nil, "", []string{`-raft: "127.0.0.1:0" has no port`}},
		{"same port", []string{"-raft", "127.0.0.1:7070"}, nil, "", []string{"-raft: has the same port as -http"}},
		{"every address", []string{"-http", "0.0.0.0:7070"}, nil, "", []string{"-http: 0.0.0.0:7070 means all addresses", "-advertise-http"}},
		{"certificates without a secret", []string{"-node-cert", "c", "-node-key", "k"}, nil, "", []string{"-secret-file: is required with -node-cert"}},
		{"a CA alone", []string{"-node-ca", "c"}, nil, "", []string{"-node-cert: is required with"}},
		{"a certificate without its key", []string{"-node-cert", "c"}, nil, "", []string{"-node-key: is required with"}},
		{"no secret", []string{"-raft", "10.0.0.1:7071"}, nil, "", []string{"-secret-file: is needed because -raft is not on loopback"}},
		{"advertised nowhere", []string{"-advertise-raft", "0.0.0.0:1"}, nil, "", []string{"-advertise-raft: 0.0.0.0:1 names no host"}},
		{"bad id", []string{"-id", "a b"}, nil, "", []string{`-id: "a b" is not 1 to 64 letters`}},
		{"bad level", nil, []string{"CAIRN_LOG_LEVEL=loud"}, "", []string{`CAIRN_LOG_LEVEL: "loud" is not`}},
		{"bad variable", nil, []string{"CAIRN_EXPECT=0"}, "", []string{"CAIRN_EXPECT: 0 is not between 1 and 9"}},
		{"file missing", []string{"-config", "/nowhere/node.yaml"}, nil, "", []string{"-config:", "/nowhere/node.yaml"}},
		{"file unknown key", nil, nil, "data: /d\nsegmentsize: 1\n", []string{"node.yaml:2: segmentsize: is not a setting (did you mean segment_size?)"}},
		{"file with dashes", nil, nil, "segment-size: 8192\n", []string{"node.yaml:1: segment-size: is not a setting (did you mean segment_size?)"}},
		{"file set twice", nil, nil, "data: /a\ndata: /b\n", []string{"data"}},
		{"file nested", nil, nil, "data:\n  a: b\n", []string{"node.yaml:1: data: needs a plain value"}},
		{"file tag", nil, nil, "data: ! d\n", []string{"quote the whole value"}},
		{"file null", nil, nil, "data:\n", []string{"node.yaml:1: data: needs a plain value"}},
		{"file no mapping", nil, nil, "- a\n", []string{"is not a list of settings"}},
		{"file bad yaml", nil, nil, "a: [\n", []string{"-config:", "yaml"}},
		{"file bad value", nil, nil, "expect: none\n", []string{`node.yaml:1: expect: "none" is not a number`}},
		{"an archive elsewhere", []string{"-archive", "gs://b/c"}, nil, "", []string{`-archive: "gs://b/c" is neither a directory nor s3://BUCKET/PREFIX`}},
		{"an archive without a bucket", []string{"-archive", "s3://"}, nil, "", []string{"-archive:"}},
		{"auth without a secret", []string{"-auth"}, nil, "", []string{"-auth: needs -secret-file"}},
		{"auth that all can read", []string{"-auth", "-secret-file", "/s", "-http", "10.0.0.1:7070"}, nil, "", []string{"-auth: tokens that are sent to http://10.0.0.1:7070 can be read"}},
		{"auth maybe", []string{"-auth=maybe"}, nil, "", []string{`-auth: "maybe" is neither true nor false`}},
		{"all at once", []string{"-expect", "0", "-http", "x", "-log-format", "xml", "-id", "!"}, nil, "", []string{"-expect:", "-http:", "-log-format:", "-id:"}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			args := tt.args
			if tt.file != "" {
				args = append(args, "-config", writeFile(t, tt.file))
			}
			_, err := parseCommand(args, environment(tt.env...))
			if err == nil {
				t.Fatal("no error")
			}
			for _, want := range tt.want {
				if !strings.Contains(err.Error(), want) {
					t.Errorf("error is %q, want %q in it", err, want)
				}
			}
		})
	}
}

func TestConfig_Advertise(t *testing.T) {
	for _, tt := range []struct{ value, want string }{
		{"cairn-1.example:7070", "http://cairn-1.example:7070"},
		{"https://cairn-1.example/", "https://cairn-1.example"},
		{"https://example.com/cairn/1/", "https://example.com/cairn/1"},
		{"http://10.0.0.1:80", "http://10.0.0.1:80"},
	} {
		cmd, err := parseCommand([]string{"-http", "0.0.0.0:7070", "-advertise-http", tt.value}, environment())
		if err != nil {
			t.Errorf("%s: %v", tt.value, err)
		}
		if got := cmd.config.HTTPURL(); got != tt.want {
			t.Errorf("HTTPURL with %s = %s, want %s", tt.value, got, tt.want)
		}
	}
	for _, bad := range []string{"ftp://host:1", "http://host/path?a=1", "http://host/path#a", "host:80/path", "host", "http://:80"} {
		if _, err := parseCommand([]string{"-advertise-http", bad}, environment()); err == nil {
			t.Errorf("-advertise-http %s was taken", bad)
		}
	}
}

// With only -advertise, a node listens on all interfaces and advertises that host, as a container needs.
func TestConfig_AdvertiseHost(t *testing.T) {
	parse := func(args ...string) (*Config, error) {
		cmd, err := parseCommand(append([]string{"-secret-file", "s"}, args...), environment())
		return &cmd.config, err
	}
	for _, tt := range []struct {
		args string
		want [6]string
	}{
		{"-advertise cairn-1", [6]string{"0.0.0.0:7070", "0.0.0.0:7071", "0.0.0.0:7072", "cairn-1:7070", "cairn-1:7071", "cairn-1:7072"}},
		{"-advertise fd00::1 -http 127.0.0.1:80 -advertise-gossip 10.0.0.1:1", [6]string{"127.0.0.1:80", "0.0.0.0:7071", "0.0.0.0:7072", "[fd00::1]:80", "[fd00::1]:7071", "10.0.0.1:1"}},
		{"-advertise cairn-1 -http unix:/s", [6]string{"unix:/s", "0.0.0.0:7071", "0.0.0.0:7072", "", "cairn-1:7071", "cairn-1:7072"}},
	} {
		c, err := parse(strings.Fields(tt.args)...)
		if got := [6]string{c.HTTP, c.Cluster.Raft.Bind, c.Cluster.Gossip.Bind, c.AdvertiseHTTP, c.Cluster.Raft.Advertise, c.Cluster.Gossip.Advertise}; err != nil || got != tt.want {
			t.Errorf("%s: %q, %v", tt.args, got, err)
		}
	}
	for _, bad := range []string{"cairn-1:7070", "0.0.0.0", "http://cairn-1"} {
		if _, err := parse("-advertise", bad); err == nil || !strings.Contains(err.Error(), "advertise") {
			t.Errorf("-advertise %s: %v", bad, err)
		}
	}
	if _, err := parseCommand([]string{"-advertise", "cairn-1"}, environment()); err == nil || !strings.Contains(err.Error(), "secret-file") {
		t.Errorf("without a secret: %v", err)
	}
}

// A boolean flag needs no value, and does not consume the next flag.
func TestConfig_Toggle(t *testing.T) {
	for _, args := range [][]string{{"-auth", "-id", "a"}, {"-auth", "true", "-id", "a"}, {"-auth=true", "-id", "a"}, {"-id", "a", "--auth"}} {
		args = append([]string{"-secret-file", "/s", "-http", "0.0.0.0:7070", "-advertise-http", "https://events.example"}, args...)
		if cmd, err := parseCommand(args, environment()); err != nil || !cmd.config.API.Auth || cmd.config.ID != "a" {
			t.Errorf("%q: auth %v, id %q, %v", args, cmd.config.API.Auth, cmd.config.ID, err)
		}
	}
}

// Zero means "off", "unlimited" or "minimum" where that makes sense, and is rejected otherwise.
func TestConfig_Zero(t *testing.T) {
	cmd, err := parseCommand([]string{"-config", writeFile(t, "scrub_rate: 0\nfile_rate: 0\ntrailing_bytes: 0\nreplace_after: 0\nleaderless_after: 0s\nupgrade_after: 0\n")}, environment())
	if err != nil {
		t.Fatal(err)
	}
	c := cmd.config
	if c.ScrubRate != off || c.API.FileRate != maxSize || c.Cluster.TrailingBytes != minSize || c.Cluster.ReplaceAfter != never || c.API.LeaderlessAfter != never || c.Cluster.UpgradeAfter != 0 {
		t.Errorf("got %+v", c)
	}
	for _, name := range []string{"segment-size", "savepoint-bytes", "snapshot-bytes"} {
		if _, err := parseCommand([]string{"-" + name, "0"}, environment()); err == nil || !strings.Contains(err.Error(), "-"+name+": 0 is not a valid size") {
			t.Errorf("-%s 0: %v", name, err)
		}
	}
}

// A second YAML document is rejected instead of ignored. Byte order marks, CRLF and UTF-16 are accepted.
func TestConfig_Documents(t *testing.T) {
	for text, fault := range map[string]string{
		"id: a\n---\nexpect: 3\n":                 "line 2: a second document begins",
		"---\nid: a\n...\n---\n---\nexpect: 3\n":  "line 5: a second document begins",
		"id: a\n---\nexpect: [\n":                 "yaml",
		"# of node a\n---\nid: a\n---\n# no more": "",
		"\ufeffid: a\r\n":                         "",
		"\xff\xfei\x00d\x00:\x00 \x00a\x00\n\x00": "",
	} {
		cmd, err := parseCommand([]string{"-config", writeFile(t, text)}, environment())
		if fault == "" && (err != nil || cmd.config.ID != "a") || fault != "" && (err == nil || !strings.Contains(err.Error(), fault)) {
			t.Errorf("%q: id %q, %v, want %q", text, cmd.config.ID, err, fault)
		}
	}
	cmd, err := parseCommand([]string{"-config", writeFile(t, "hosts: [a, b]\n")}, environment())
	if err != nil || !slices.Equal(cmd.config.API.Hosts, []string{"a", "b"}) {
		t.Errorf("a list gives %q, %v", cmd.config.API.Hosts, err)
	}
}

func TestMisspelt(t *testing.T) {
	got := misspelt([]string{"CAIRN_HTPP=x", "CAIRN_HTTP=x", "CAIRN_LOGLEVEL=debug", "CAIRN_CONFIG=f", "CAIRN_NODE=n", "CAIRN_CA=ca.crt", "HTPP=y",
		"CAIRN_PORT=tcp://10.0.0.1:7070", "CAIRN_SERVICE_HOST=10.0.0.1", "CAIRN_SERVICE_PORT=7070", "CAIRN_PORT_7070_TCP_ADDR=10.0.0.1"})
	want := []string{"there is no CAIRN_HTPP; did you mean CAIRN_HTTP?", "there is no CAIRN_LOGLEVEL; did you mean CAIRN_LOG_LEVEL?"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q", got)
	}
}

// A repeated list flag such as -join accumulates its values. For other flags, the last value wins.
func TestConfig_RepeatedFlags(t *testing.T) {
	for _, s := range settings {
		several := strings.Contains(s.value, "…") || strings.Contains(s.help, "repeatable")
		flags, err := parseArgs([]string{"-" + s.name + "=a", "-" + s.name + "=b"})
		if want := map[bool]string{true: "a,b", false: "b"}[several]; err != nil || flags[s.name] != want {
			t.Errorf("-%s a -%s b is taken for %q, not %q (%v)", s.name, s.name, flags[s.name], want, err)
		}
	}
}

func TestConfig_AllowOrigin(t *testing.T) {
	cmd, err := parseCommand([]string{"-allow-origin", "https://App.example:443/", "-allow-origin", "http://localhost:3000, *"}, environment())
	if want := []string{"https://app.example", "http://localhost:3000", "*"}; err != nil || !slices.Equal(cmd.config.API.Origins, want) {
		t.Errorf("got %q, %v", cmd.config.API.Origins, err)
	}
	for _, origin := range []string{"app.example", "https://app.example/page", "https://", "https://a@app.example", "null", "https://app.example?x"} {
		if _, err := parseCommand([]string{"-allow-origin", origin}, environment()); err == nil || !strings.Contains(err.Error(), "is not an origin like") {
			t.Errorf("%q: %v", origin, err)
		}
	}
}

// The examples in the systemd environment file configure one of three nodes, with an ID and HTTPS.
func TestConfig_SystemdEnvironmentFile(t *testing.T) {
	text, err := os.ReadFile("../deploy/packaging/systemd/node.env")
	if err != nil {
		t.Fatal(err)
	}
	var pairs []string
	for line := range strings.Lines(string(text)) {
		if line = strings.TrimLeft(strings.TrimSpace(line), "#"); strings.HasPrefix(line, "CAIRN_") {
			pairs = append(pairs, line)
		}
	}
	cmd, err := parseCommand(nil, environment(pairs...))
	c := cmd.config
	if err != nil || c.ID != "node-1" || c.HTTP != "10.0.0.1:7070" || c.Cluster.Raft.Bind != "10.0.0.1:7071" || c.Cluster.Gossip.Bind != "10.0.0.1:7072" ||
		c.Cluster.Expect != 3 || len(c.Cluster.Join) != 3 || c.SecretFile == "" || c.TLSKey == "" || !c.API.Auth {
		t.Errorf("%q: %v, %+v", pairs, err, c)
	}
}
