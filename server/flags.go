package server

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"time"

	"cairn/event"
)

// setting is one value of the configuration. It can be given as flag -name, as environment
// variable CAIRN_NAME and as key name in the file, with '_' for '-' in the latter two.
type setting struct {
	name  string
	value string // placeholder for the value in the help text; "" for a boolean flag
	help  string
	set   func(text string) error
}

// settings returns all settings in the order of the help text. Their set functions change c.
func (c *Config) settings() []setting {
	return []setting{
		{"data", "DIRECTORY", "data directory, created if missing (default ./data)", text(&c.Dir)},
		{"http", "ADDRESS", "address for clients (default 127.0.0.1:7070), or a Unix socket: unix:PATH", text(&c.HTTP)},
		{"tls-cert", "FILE", "TLS certificate chain for client connections (PEM); enables HTTPS", text(&c.TLSCert)},
		{"tls-key", "FILE", "private key for -tls-cert (default: in the same file); changed files are reloaded", text(&c.TLSKey)},
		{"raft", "ADDRESS", "address for Raft and other traffic between nodes (default 127.0.0.1:7071)", text(&c.Cluster.Raft.Bind)},
		{"gossip", "ADDRESS", "address for cluster membership, TCP and UDP (default 127.0.0.1:7072)",
			text(&c.Cluster.Gossip.Bind)},
		{"expect", "N", "number of nodes that form a new cluster (default 1)", parsed(&c.Cluster.Expect, strconv.Atoi, "not a number")},
		{"join", "ADDRESS[,…]", "gossip addresses of other nodes", list(&c.Cluster.Join)},
		{"standby", "", "never become a voter; for reads in another region and for disaster recovery", parsed(&c.Cluster.Standby, strconv.ParseBool, "neither true nor false")},
		{"zone", "NAME", "this node's availability zone, site or rack; voters are spread over the zones", text(&c.Cluster.Zone)},
		{"leader-zone", "NAME", "keep the leader in this zone while a voter there is healthy; set the same value on all nodes", text(&c.Cluster.LeaderZone)},
		{"id", "NAME", "name of this node (default: a new one, stored in the data directory)", text(&c.ID)},
		{"upgrade-after", "TIME", "downgrade window after the last node is upgraded (default 1h, 0 = none)",
			duration(&c.Cluster.UpgradeAfter, 0)},
		{"heartbeat-timeout", "TIME", "tolerate a stall of the leader for this long before electing another; a crash is detected sooner (default 1s)",
			duration(&c.Cluster.HeartbeatTimeout, time.Nanosecond)},
		{"replace-after", "TIME", "replace a voter with a non-voter after it is unreachable for this long (default 10m, 0 = never)",
			duration(&c.Cluster.ReplaceAfter, never)},
		{"leaderless-after", "TIME", "send subscribers to other nodes after this long without a leader or lagging behind it (default 5s, 0 = never)",
			duration(&c.API.LeaderlessAfter, never)},
		{"drain", "TIME", "keep serving for this long after SIGTERM while /readyz fails, for load balancers (default 5s, 0 = off)",
			duration(&c.Drain, 0)},
		{"maintenance", "", "do not open the data directory, but keep a container alive for offline commands such as 'cairn restore'",
			parsed(&c.Maintenance, strconv.ParseBool, "neither true nor false")},
		{"advertise", "HOST", "host name or address at which others reach this node; -http, -raft and -gossip then default to all interfaces",
			text(&c.Advertise)},
		{"advertise-http", "ADDRESS", "address that others dial instead of -http; may be a URL", text(&c.AdvertiseHTTP)},
		{"advertise-raft", "ADDRESS", "address that other nodes dial instead of -raft", text(&c.Cluster.Raft.Advertise)},
		{"advertise-gossip", "ADDRESS", "address that other nodes dial instead of -gossip", text(&c.Cluster.Gossip.Advertise)},
		{"hosts", "NAME[,…]", "additional host names to accept from a proxy on this machine", list(&c.API.Hosts)},
		{"allow-origin", "ORIGIN", "web origin allowed to call this node (CORS), such as https://app.example; repeatable, * = all",
			origins(&c.API.Origins)},
		{"secret-file", "FILE", "file with the cluster's secret; required unless -raft and -gossip are on loopback",
			text(&c.SecretFile)},
		{"auth", "", "require tokens from clients; applies permanently to the whole cluster", parsed(&c.API.Auth, strconv.ParseBool, "neither true nor false")},
		{"leaderless-tokens", "TIME", "accept tokens for this long without a leader, although they may have been revoked (default 1m, 0 = not at all)",
			duration(&c.API.LeaderlessTokens, time.Nanosecond)},
		{"archive", "LOCATION", "continuously back up the log to a mounted directory or to s3://BUCKET/PREFIX", text(&c.Archive)},
		{"keep-deleted", "TIME", "with -archive, keep deleted data for this long, so that a restore can undo a deletion (default 1d, 0 = off)",
			duration(&c.KeepDeleted, 0)},
		{"wipe-deadline", "TIME", "remove deleted data from disk within this time after -keep-deleted; less causes more writes (default 1h, 0 = no waiting)",
			duration(&c.WipeDeadline, 0)},
		{"witness-file", "FILE", "C2SP policy file with witnesses that also sign tree heads", text(&c.WitnessFile)},
		{"node-cert", "FILE", "TLS certificate presented to other nodes (PEM; default: derived from the secret)",
			text(&c.Cluster.Certificates.Cert)},
		{"node-key", "FILE", "private key for -node-cert", text(&c.Cluster.Certificates.Key)},
		{"node-ca", "FILE", "accept only nodes with a certificate from this CA; set it once all nodes have one",
			text(&c.Cluster.Certificates.CA)},
		{"segment-size", "SIZE", "size of event log segments, fixed when the log is created (default 64MiB)",
			size(&c.Cluster.SegmentSize, 0)},
		{"savepoint-bytes", "SIZE", "changes held in memory before a savepoint (local checkpoint) is written (default 40MiB)", size(&c.SavepointBytes, 0)},
		{"stream-cache", "SIZE", "memory for recently read streams (default 128MiB, or a fifth of GOMEMLIMIT or of the limit derived from the cgroup; 0 = off)", size(&c.StreamCache, off)},
		{"snapshot-bytes", "SIZE", "maximum Raft log written between two snapshots (default 96MiB)",
			size(&c.Cluster.SnapshotBytes, 0)},
		{"trailing-bytes", "SIZE", "Raft log kept after a snapshot for slow nodes; more while one copies a snapshot (default 64MiB, 0 = almost none)",
			size(&c.Cluster.TrailingBytes, minSize)},
		{"disk-reserve", "SIZE", "space that appends leave free, at most a quarter of the disk (default 512MiB, 0 = only enough to start)",
			size(&c.DiskReserve, off)},
		{"file-rate", "SIZE", "bytes per second sent to backups and to nodes that are catching up (default 128MiB, 0 = no limit)",
			size(&c.API.FileRate, maxSize)},
		{"scrub-rate", "SIZE", "bytes per second read from old segments to detect corruption (default 2MiB, 0 = off)",
			size(&c.ScrubRate, off)},
		{"slow-after", "TIME", "log requests slower than this, with their token and a timing breakdown (default 500ms, 0 = never)",
			duration(&c.API.SlowAfter, never)},
		{"log-level", "LEVEL", "debug, info, warn or error (default info)", c.setLogLevel},
		{"log-format", "FORMAT", "text or json (default text)", text(&c.LogFormat)},
	}
}

// settings lists all settings for their names, placeholders and help texts. Its set functions write to a throwaway
// Config.
var settings = new(Config).settings()

// Values stored in Config when the user disables a setting with 0, because a zero in Config selects the default.
const (
	never = 100 * 365 * 24 * time.Hour
	off   = -1
)

// EachFlag calls visit for every node flag. value is its placeholder, which is empty for a boolean flag. variable is
// the equivalent environment variable, if there is one.
func EachFlag(visit func(name, value, variable, help string)) {
	for _, s := range settings {
		visit(s.name, s.value, variable(s.name), s.help)
	}
	visit("config", "FILE", variable("config"), "YAML file with settings")
	visit("check", "", "", "exit with 0 if the node with these settings is ready and no certificate has expired, otherwise with 1")
	visit("version", "", "", "print the version")
}

// variable returns the environment variable for a setting.
func variable(name string) string {
	return "CAIRN_" + strings.ToUpper(strings.ReplaceAll(name, "-", "_"))
}

// key returns the config file key for a setting.
func key(name string) string { return strings.ReplaceAll(name, "-", "_") }

func settingNamed(name string) (setting, bool) {
	i := slices.IndexFunc(settings, func(s setting) bool { return s.name == name })
	if i < 0 {
		return setting{}, false
	}
	return settings[i], true
}

// set parses value and assigns it to the named setting.
func (c *Config) set(name, value string) error {
	for _, s := range c.settings() {
		if s.name == name {
			return s.set(value)
		}
	}
	return fmt.Errorf("there is no setting %s", name)
}

func text(to *string) func(string) error {
	return func(s string) error {
		*to = s
		return nil
	}
}

// size returns a setter that parses a byte size. An input of 0 is stored as the value zero, and is rejected if that is
// also 0.
func size(to *int64, zero int64) func(string) error {
	return func(s string) error {
		n, err := parseSize(s)
		if err != nil {
			return err
		}
		*to = cmp.Or(n, zero)
		if *to == 0 {
			return errors.New("0 is not a valid size; omit the setting to use the default")
		}
		return nil
	}
}

// duration returns a setter that parses a duration. An input of 0 is stored as the value of the parameter zero.
func duration(to *time.Duration, zero time.Duration) func(string) error {
	return func(s string) error {
		d, err := event.ParseDuration(s)
		if err != nil {
			return fmt.Errorf("%q is not a time like 90s, 10m or 2d", s)
		}
		*to = cmp.Or(d, zero)
		return nil
	}
}

// parsed returns a setter that uses parse. For invalid input its error reads "INPUT is " followed by fault.
func parsed[T any](to *T, parse func(string) (T, error), fault string) func(string) error {
	return func(s string) error {
		v, err := parse(s)
		if err != nil {
			return fmt.Errorf("%q is %s", s, fault)
		}
		*to = v
		return nil
	}
}

// list returns a setter that parses a comma-separated list.
func list(to *[]string) func(string) error {
	return func(s string) error {
		*to = nil
		for v := range strings.SplitSeq(s, ",") {
			v = strings.TrimSpace(v)
			if v != "" {
				*to = append(*to, v)
			}
		}
		return nil
	}
}

func (c *Config) setLogLevel(s string) error {
	for _, l := range []slog.Level{slog.LevelDebug, slog.LevelInfo, slog.LevelWarn, slog.LevelError} {
		if strings.EqualFold(s, l.String()) {
			c.LogLevel = l
			return nil
		}
	}
	return fmt.Errorf("%q is not debug, info, warn or error", s)
}

// parseSize reads a number of bytes: 4096, 4KiB, 64MiB, 1GiB.
func parseSize(s string) (int64, error) {
	digits, shift := s, 0
	for unit, bits := range map[string]int{"KiB": 10, "MiB": 20, "GiB": 30} {
		if rest, ok := strings.CutSuffix(s, unit); ok {
			digits, shift = rest, bits
		}
	}
	n, err := strconv.ParseInt(strings.TrimSpace(digits), 10, 32)
	if err != nil || n < 0 {
		return 0, fmt.Errorf("%q is not a size like 4096, 512KiB or 64MiB", s)
	}
	return n << shift, nil
}
