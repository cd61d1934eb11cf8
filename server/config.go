package server

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/url"
	"regexp"
	"strconv"
	"strings"
	"time"

	"cairn/cluster"
	"cairn/cluster/wire"
	"cairn/internal/nodeid"
	"cairn/internal/space"
	"cairn/server/node"
)

// Config holds a node's settings. defaultConfig supplies the non-zero defaults. Sizes and durations are documented in
// node.Options, httpapi.Options and cluster.Config.
type Config struct {
	node.Options

	HTTP string // address for clients, or unix:PATH

	// Advertise is the optional host name or IP address at which others reach this machine. It supplies the default for
	// each advertised address that is not set.
	Advertise     string
	AdvertiseHTTP string // advertised client address; defaults to the HTTP field

	TLSCert, TLSKey string // PEM files for HTTPS; an empty TLSCert disables TLS, and TLSKey defaults to TLSCert

	SecretFile  string // file with the cluster secret; required unless Raft and gossip use loopback
	WitnessFile string // file with a C2SP witness policy; "" = no witnesses

	Drain time.Duration // how long to keep serving clients after SIGTERM

	Maintenance bool // answer only liveness probes, and leave the data directory to offline commands

	LogLevel  slog.Level // lowest level that is logged; default info
	LogFormat string     // text or json
	output    *logOutput // nil for the nodes of Dev, which log to files

	// origin maps each explicitly given setting to its source (flag, variable or file line), for use in error messages.
	origin map[string]string
}

func defaultConfig() Config {
	c := Config{HTTP: "127.0.0.1:7070", Drain: 5 * time.Second, LogFormat: "text", origin: map[string]string{}}
	c.Dir = "./data"
	c.DiskReserve = space.DefaultReserve
	c.KeepDeleted = 24 * time.Hour
	c.WipeDeadline = node.DefaultWipeDeadline
	c.Cluster.Raft.Bind = "127.0.0.1:7071"
	c.Cluster.Gossip.Bind = "127.0.0.1:7072"
	c.Cluster.Expect = 1
	c.Cluster.UpgradeAfter = time.Hour
	return c
}

// address is one of a node's three listen and advertise address pairs, named after its flag.
type address struct {
	name            string
	bind, advertise *string
}

func (c *Config) addresses() []address {
	return []address{
		{"http", &c.HTTP, &c.AdvertiseHTTP},
		{"raft", &c.Cluster.Raft.Bind, &c.Cluster.Raft.Advertise},
		{"gossip", &c.Cluster.Gossip.Bind, &c.Cluster.Gossip.Advertise},
	}
}

// applyAdvertise derives the unset addresses from Advertise: the node listens on all interfaces and advertises that
// host. This suits containers, which know their name but not the IP address at which others reach them.
func (c *Config) applyAdvertise() {
	if c.Advertise == "" {
		return
	}
	c.Advertise = strings.Trim(c.Advertise, "[]")
	for _, a := range c.addresses() {
		_, port, err := splitAddress(*a.bind)
		if err != nil { // a Unix socket, or an error that Validate reports
			continue
		}
		if c.origin[a.name] == "" {
			*a.bind = net.JoinHostPort("0.0.0.0", port)
		}
		*a.advertise = cmp.Or(*a.advertise, net.JoinHostPort(c.Advertise, port))
	}
}

// normalizeAddresses removes the brackets around any host but an IPv6 address, because URLs do not allow them. Templates
// write "[$IP]:7071" so that they work with both IP versions.
func (c *Config) normalizeAddresses() {
	for _, a := range c.addresses() {
		*a.bind = normalized(*a.bind)
		*a.advertise = normalized(*a.advertise)
	}
	for i, address := range c.Cluster.Join {
		c.Cluster.Join[i] = normalized(address)
	}
}

// needlessBrackets matches a bracketed host without a colon, at the start of an address or a URL.
var needlessBrackets = regexp.MustCompile(`^(https?://)?\[([^:\[\]]+)\]`)

func normalized(address string) string { return needlessBrackets.ReplaceAllString(address, "$1$2") }

// Limits for size settings. They catch a wrong unit at startup rather than when the disk fills up.
const (
	minSize = 4 << 10
	maxSize = 1 << 30
)

// maxStreamCache is the largest allowed -stream-cache. Apply searches the whole cache for each erasure.
const maxStreamCache = 4 << 30

// minReserve is the smallest allowed -disk-reserve, enough for two Raft log files.
const minReserve = 64 << 20

// minReplaceAfter is the smallest allowed -replace-after, so that a quick restart does not get a voter replaced.
const minReplaceAfter = 5 * time.Second

// The range of -heartbeat-timeout. A shorter one would not outlast an ordinary slow sync, and during a longer one requests time out.
const (
	minHeartbeatTimeout = 500 * time.Millisecond
	maxHeartbeatTimeout = 10 * time.Second
)

// maxDrain is the largest allowed -drain. It leaves time for the rest of the shutdown within the service managers' 90 s
// stop timeout.
const maxDrain = time.Minute

// Validate returns all problems of c as one error. Each message names the setting, its source and the valid values.
func (c *Config) Validate() error {
	var faults []error
	fault := func(name, format string, args ...any) {
		faults = append(faults, fmt.Errorf("%s: %s", c.from(name), fmt.Sprintf(format, args...)))
	}
	if c.Dir == "" {
		fault("data", "must name a directory")
	}
	c.validateAddresses(fault)
	c.validateCertificates(fault)
	expect := c.Cluster.Expect
	if expect < 1 || expect > cluster.MaxExpect {
		fault("expect", "%d is not between 1 and %d", expect, cluster.MaxExpect)
	}

	for _, a := range c.Cluster.Join {
		if reason := dialable(a); reason != "" {
			fault("join", "%s", reason)
		}
	}
	for _, s := range []struct{ name, value string }{{"id", c.ID}, {"zone", c.Cluster.Zone}, {"leader-zone", c.Cluster.LeaderZone}} {
		if s.value != "" && !nodeid.Valid(s.value) {
			fault(s.name, "%q is not %s", s.value, nodeid.Form)
		}
	}
	c.validateSizes(fault)
	c.validateDelays(fault)

	if c.API.Auth && c.SecretFile == "" {
		fault("auth", "needs -secret-file: that file authorizes creating the first token")
	}
	if c.API.Auth && !node.Private(c.HTTPURL()) {
		fault("auth", "tokens that are sent to %s can be read on the network: use -tls-cert, or give the https URL of a proxy as -advertise-http",
			c.HTTPURL())
	}
	if c.KeepDeleted < 0 {
		fault("keep-deleted", "%s is negative", c.KeepDeleted)
	}
	if c.WipeDeadline < 0 {
		fault("wipe-deadline", "%s is negative", c.WipeDeadline)
	}

	if scheme, bucket, ok := strings.Cut(c.Archive, "://"); ok && (scheme != "s3" || bucket == "" || bucket[0] == '/') {
		fault("archive", "%q is neither a directory nor s3://BUCKET/PREFIX", c.Archive)
	}
	if c.LogFormat != "text" && c.LogFormat != "json" {
		fault("log-format", "%q is neither text nor json", c.LogFormat)
	}
	return errors.Join(faults...)
}

// validateSizes checks the settings that are given in bytes.
func (c *Config) validateSizes(fault func(name, format string, args ...any)) {
	sizes := []struct {
		name string
		size int64
	}{
		{"segment-size", c.Cluster.SegmentSize}, {"savepoint-bytes", c.SavepointBytes},
		{"snapshot-bytes", c.Cluster.SnapshotBytes}, {"trailing-bytes", c.Cluster.TrailingBytes},
		{"file-rate", c.API.FileRate}, {"scrub-rate", c.ScrubRate},
	}
	for _, s := range sizes {
		if s.size > 0 && (s.size < minSize || s.size > maxSize) {
			fault(s.name, "%d bytes is not between 4KiB and 1GiB", s.size)
		}
	}
	if c.StreamCache > 0 && (c.StreamCache < minSize || c.StreamCache > maxStreamCache) {
		fault("stream-cache", "%d bytes is not between 4KiB and 4GiB", c.StreamCache)
	}
	if c.DiskReserve > 0 && c.DiskReserve < minReserve {
		fault("disk-reserve", "%d bytes is less than the 64MiB that a node needs to keep running; 0 reserves what a start needs", c.DiskReserve)
	}
}

// validateDelays checks how long the node waits before it acts.
func (c *Config) validateDelays(fault func(name, format string, args ...any)) {
	if d := c.Cluster.UpgradeAfter; d < 0 {
		fault("upgrade-after", "%s is negative", d)
	}
	if d := c.Cluster.ReplaceAfter; d != 0 && d < minReplaceAfter {
		fault("replace-after", "%s is less than %s: a node that restarts would be replaced", d, minReplaceAfter)
	}
	if d := c.Cluster.HeartbeatTimeout; d != 0 && (d < minHeartbeatTimeout || d > maxHeartbeatTimeout) {
		fault("heartbeat-timeout", "must be between %s and %s", minHeartbeatTimeout, maxHeartbeatTimeout)
	} else if replace := c.Cluster.ReplaceAfter; replace >= minReplaceAfter && replace < d {
		fault("replace-after", "%s is less than -heartbeat-timeout, %s: a node that stalls would be replaced", replace, d)
	}
	if d := c.Drain; d < 0 || d > maxDrain {
		fault("drain", "%s is not between 0 and %s: service managers kill a process that takes long to stop", d, maxDrain)
	}
	if c.API.LeaderlessAfter < 0 {
		fault("leaderless-after", "%s is negative", c.API.LeaderlessAfter)
	}
	if c.API.SlowAfter < 0 {
		fault("slow-after", "%s is negative", c.API.SlowAfter)
	}
}

// validateAddresses checks the three addresses alone and against each other.
func (c *Config) validateAddresses(fault func(name, format string, args ...any)) {
	if strings.Contains(c.Advertise, ":") && net.ParseIP(c.Advertise) == nil {
		fault("advertise", "%q must be a name or address without a port; the ports are those of -http, -raft and -gossip", c.Advertise)
	}
	flagByPort := map[string]string{}
	exposedFlag := ""
	for _, a := range c.addresses() {
		if a.name == "http" && strings.HasPrefix(*a.bind, "unix:") {
			c.validateSocket(fault)
			continue
		}
		host, port, err := splitAddress(*a.bind)
		if err != nil {
			fault(a.name, "%v", err)
			continue
		}
		if other, taken := flagByPort[port]; taken {
			fault(a.name, "has the same port as -%s; each of the three addresses needs its own port", other)
		}
		flagByPort[port] = a.name
		if isUnspecified(host) && *a.advertise == "" {
			fault(a.name, "%s means all addresses of this machine, so -advertise-%s must say which one others dial", *a.bind, a.name)
		}
		c.validateAdvertised(fault, a.name, *a.advertise)
		if a.name != "http" && !isLoopback(host) {
			exposedFlag = a.name
		}
	}
	if exposedFlag != "" && c.SecretFile == "" {
		fault("secret-file", "is needed because -%s is not on loopback: a file with at least %d bytes, the same on every node",
			exposedFlag, wire.MinSecret)
	}
}

// validateCertificates checks that the certificate settings are complete. It does not read the files.
func (c *Config) validateCertificates(fault func(name, format string, args ...any)) {
	given := c.Cluster.Certificates
	switch {
	case given == wire.CertificateFiles{}:
	case given.Cert == "":
		fault("node-cert", "is required with -node-key and -node-ca")
	case given.Key == "":
		fault("node-key", "is required with -node-cert")
	case c.SecretFile == "":
		fault("secret-file", "is required with -node-cert: it encrypts the traffic that certificates don't")
	}
}

// from returns a setting's name as the user gave it: a flag, an environment variable or a line of the config file.
func (c *Config) from(name string) string {
	return cmp.Or(c.origin[name], "-"+name)
}

// HTTPURL returns the URL at which clients reach this node.
func (c *Config) HTTPURL() string {
	address := cmp.Or(c.AdvertiseHTTP, c.HTTP)
	scheme := "http://"
	if c.TLSCert != "" {
		scheme = "https://"
	}
	switch {
	case strings.Contains(c.AdvertiseHTTP, "://"):
		return strings.TrimRight(address, "/")
	case socketPath(address) != "":
		return "unix:" + socketPath(address)
	}
	return scheme + address
}

// advertised returns the host:port of an advertised address. Only the HTTP address may be given as a URL, whose path
// is a proxy's prefix.
func advertised(name, address string) string {
	if name != "http" || !strings.Contains(address, "://") {
		return address
	}
	u, err := url.Parse(address)
	isHTTP := err == nil && (u.Scheme == "http" || u.Scheme == "https")
	if !isHTTP || len(u.Path) > 1 && strings.ContainsAny(address, "?#") {
		return address
	}
	if u.Port() == "" {
		defaultPorts := map[string]string{"http": "80", "https": "443"}
		return net.JoinHostPort(u.Hostname(), defaultPorts[u.Scheme])
	}
	return u.Host
}

// dialable returns why others can't dial an address, or "".
func dialable(address string) string {
	host, _, err := splitAddress(address)
	if err != nil {
		return err.Error()
	}
	if isUnspecified(host) {
		return fmt.Sprintf("%s names no host that others can dial", address)
	}
	return ""
}

func splitAddress(address string) (host, port string, err error) {
	host, port, err = net.SplitHostPort(address)
	if err != nil {
		return "", "", fmt.Errorf("%q is not an address like 127.0.0.1:7070", address)
	}
	if n, err := strconv.Atoi(port); err != nil || n < 1 || n > 65535 {
		return "", "", fmt.Errorf("%q has no port between 1 and 65535", address)
	}
	return host, port, nil
}

func isUnspecified(host string) bool {
	return host == "" || net.ParseIP(host).IsUnspecified()
}

func isLoopback(host string) bool {
	return host == "localhost" || net.ParseIP(host).IsLoopback()
}
