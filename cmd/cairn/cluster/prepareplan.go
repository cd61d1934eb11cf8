package cluster

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"cairn/cluster"
	"cairn/cmd/cairn/cli"
	"cairn/cmd/cairn/pki"
	"cairn/cmd/cairn/words"
	"cairn/internal/nodeid"
	"cairn/server"
)

// Prepared nodes use the default ports.
const httpPort, raftPort, gossipPort = "7070", "7071", "7072"

// noSetting is the value of --archive or --proxy with which --change removes the setting.
const noSetting = "none"

// plan is the saved configuration of a prepared cluster, so that machines added later get the same settings.
type plan struct {
	Machines []machine         `json:"machines"`
	Expect   int               `json:"expect"` // number of machines that bootstrap the cluster; the others join it
	Archive  string            `json:"archive,omitzero"`
	Proxy    string            `json:"proxy,omitzero"` // host and port
	Env      map[string]string `json:"env,omitempty"`  // additional environment variables for every node
}

// machine is one host of a prepared cluster.
type machine struct {
	Name    string `json:"name"`             // host name or IP address that clients use
	Address string `json:"address,omitzero"` // address that the node listens on and its peers use; defaults to Name
	Standby bool   `json:"standby,omitzero"`
}

// id returns the id of the machine's node, which is also the name of its folder.
func (m machine) id() string {
	if strings.Contains(m.Name, ":") {
		return "node-" + strings.ReplaceAll(m.Name, ":", "-")
	}
	return m.Name
}

func (m machine) host() string { return cmp.Or(m.Address, m.Name) }

func (m machine) url() string { return "https://" + net.JoinHostPort(m.Name, httpPort) }

var (
	variableName = regexp.MustCompile(`^[A-Za-z_][A-Za-z0-9_]*$`)
	// plainWord matches values that need no quoting in a shell or in systemd.
	plainWord = regexp.MustCompile(`^[A-Za-z0-9/._,:=@+-]+$`)
)

// newPlan validates the command's arguments and returns the plan that they describe.
func newPlan(args []string, f *prepareFlags) (p *plan, err error) {
	if !nodeid.Valid(f.name) {
		return nil, fmt.Errorf("--name: %q is not %s", f.name, nodeid.Form)
	}
	p = &plan{Archive: f.archive, Env: map[string]string{}}
	for _, arg := range args {
		m, err := parseMachine(arg)
		if err != nil {
			return nil, err
		}
		m.Standby = f.standby
		if err := p.add(m); err != nil {
			return nil, err
		}
	}

	bucket, s3 := strings.CutPrefix(p.Archive, "s3://")
	switch {
	case p.Archive == "", p.Archive == noSetting && f.change:
	case s3 && (bucket == "" || bucket[0] == '/'), !s3 && !path.IsAbs(p.Archive):
		return nil, fmt.Errorf("--archive: %q is neither s3://BUCKET/PREFIX nor a full path such as /mnt/archive", p.Archive)
	case !plainWord.MatchString(p.Archive):
		return nil, fmt.Errorf("--archive: %q may have only letters, digits and /._,:=@+-", p.Archive)
	}

	switch {
	case f.change && f.archive+f.proxy == "" && len(f.env) == 0:
		return nil, errors.New("--change needs --archive, --proxy or --env")
	case f.proxy == noSetting && !f.change:
		return nil, errors.New("--proxy none needs --change")
	case f.proxy == noSetting:
		p.Proxy = noSetting
	case f.proxy != "":
		if p.Proxy, err = parseProxy(f.proxy); err != nil {
			return nil, fmt.Errorf("--proxy: %w", err)
		}
	}

	for _, setting := range f.env {
		if err := p.addSetting(setting); err != nil {
			return nil, fmt.Errorf("--env: %w", err)
		}
	}
	return p, nil
}

// parseMachine reads NAME or NAME=ADDRESS.
func parseMachine(arg string) (m machine, err error) {
	name, address, hasAddress := strings.Cut(arg, "=")
	if m.Name, err = oneHost(name); err != nil {
		return m, err
	}
	if hasAddress {
		if m.Address, err = oneHost(address); err != nil {
			return m, err
		}
	}
	if slices.Contains(sharedFiles, m.id()) {
		return m, fmt.Errorf("a machine can't be called %s, because the cluster's folder uses that name: use its full name or its address", m.Name)
	}
	return m, nil
}

// parseProxy returns host and port of NAME[:PORT], which may begin with https://.
func parseProxy(arg string) (string, error) {
	arg = strings.TrimSuffix(strings.TrimPrefix(arg, "https://"), "/")
	if strings.Contains(arg, "/") {
		return "", fmt.Errorf("%q is not of the form events.example or events.example:8443; the proxy must speak HTTPS", arg)
	}
	host, port, err := net.SplitHostPort(arg)
	if err != nil {
		host, port = arg, "443"
	}
	if n, err := strconv.ParseUint(port, 10, 16); err != nil || n == 0 {
		return "", fmt.Errorf("%q has no port between 1 and 65535", arg)
	}
	host, err = oneHost(host)
	return net.JoinHostPort(host, port), err
}

// oneHost checks and normalizes the name or address of one machine.
func oneHost(arg string) (string, error) {
	names, err := pki.HostNames([]string{arg})
	if err != nil {
		return "", err
	}
	if !nodeid.Valid(machine{Name: names[0]}.id()) || net.ParseIP(names[0]).IsUnspecified() {
		return "", fmt.Errorf("%q is not the name or address of one machine, of at most 64 characters", arg)
	}
	return names[0], nil
}

// addSetting adds NAME=VALUE, or NAME with its value from the environment. Errors omit the value, which may be a
// credential.
func (p *plan) addSetting(setting string) error {
	name, value, given := strings.Cut(setting, "=")
	if !given {
		value = os.Getenv(name)
	}
	known := !strings.HasPrefix(name, "CAIRN_")
	server.EachFlag(func(_, _, variable, _ string) { known = known || variable == name })
	// A sample plan with every optional setting shows which variables this command generates.
	sample := &plan{Machines: make([]machine, 2), Archive: "any"}
	generated := sample.settings(machine{Name: "any", Standby: true})

	switch {
	case !variableName.MatchString(name):
		return errors.New("expected NAME=VALUE or NAME, such as AWS_REGION=eu-west-1")
	case !known:
		return fmt.Errorf("a node has no setting %s; 'cairn serve --help' lists them", name)
	case strings.Contains(generated, "\n"+name+"="):
		return fmt.Errorf("this command sets %s itself", name)
	case name == "CAIRN_DATA":
		return errors.New("the service can't write to another CAIRN_DATA without more steps: mount the disk at " + cli.ServiceData + ", or see deploy/README.md")
	case value == "":
		return fmt.Errorf("%s has no value", name)
	case strings.ContainsAny(value, "'\r\n"):
		return fmt.Errorf("the value of %s has a single quote or a line break", name)
	}
	p.Env[name] = value
	return nil
}

// find returns the machine with a name, or the zero value.
func (p *plan) find(name string) machine {
	if i := slices.IndexFunc(p.Machines, func(m machine) bool { return m.Name == name }); i >= 0 {
		return p.Machines[i]
	}
	return machine{}
}

func (p *plan) add(m machine) error {
	for _, other := range p.Machines {
		if other.id() == m.id() || other.host() == m.host() {
			return fmt.Errorf("%s and %s are the same machine; each node needs its own", other.Name, m.Name)
		}
	}
	p.Machines = append(p.Machines, m)
	return nil
}

// found initializes p as the plan of a new cluster in which every machine is a voter.
func (p *plan) found() error {
	p.Expect = len(p.Machines)
	if p.Expect > cluster.MaxExpect {
		return fmt.Errorf("at most %d machines form a cluster; add the others with a second command", cluster.MaxExpect)
	}
	return nil
}

// adopt copies the settings in asked to p. Unless change is set, they must match the saved ones.
func (p *plan) adopt(asked *plan, change bool) (err error) {
	choose := func(flag, saved, given string) string {
		if given != "" && given != saved && !change {
			err = fmt.Errorf("the cluster was prepared with another %s: omit it, or add --change to replace it", flag)
		}
		return cmp.Or(given, saved)
	}
	p.Archive = choose("--archive", p.Archive, asked.Archive)
	if p.Archive == noSetting {
		p.Archive = ""
	}
	p.Proxy = choose("--proxy", p.Proxy, asked.Proxy)
	if p.Proxy == noSetting {
		p.Proxy = ""
	}
	if p.Env == nil {
		p.Env = map[string]string{}
	}
	for _, name := range slices.Sorted(maps.Keys(asked.Env)) {
		p.Env[name] = choose("--env "+name, p.Env[name], asked.Env[name])
	}
	return err
}

// extend adopts the settings in asked and adds its machines. After an error, p must not be saved.
func (p *plan) extend(asked *plan, change bool) error {
	if err := p.adopt(asked, change); err != nil {
		return err
	}
	for _, m := range asked.Machines {
		known := p.find(m.Name)
		switch {
		case known.Name == "":
			if err := p.add(m); err != nil {
				return err
			}
		case m.Address != "" && m.Address != known.Address:
			return fmt.Errorf("the cluster was prepared with another address of %s: omit the address, or give the new machine another name", m.Name)
		case m.Standby && !known.Standby:
			return fmt.Errorf("%s was prepared as an ordinary node, and nothing is overwritten: add CAIRN_STANDBY=true to /etc/cairn/node.env there", m.Name)
		}
	}
	return nil
}

// proxyHost returns the name of the proxy, "" if there is none.
func (p *plan) proxyHost() string {
	host, _, _ := net.SplitHostPort(p.Proxy) // parseProxy has already validated p.Proxy
	return host
}

// proxyURL returns where clients reach the proxy, "" if there is none.
func (p *plan) proxyURL() string {
	if p.Proxy == "" {
		return ""
	}
	return "https://" + strings.TrimSuffix(p.Proxy, ":443")
}

// isAt reports whether urls contains the URL of the proxy or of any machine.
func (p *plan) isAt(urls []string) bool {
	return slices.Contains(urls, p.proxyURL()) || slices.ContainsFunc(p.Machines, func(m machine) bool { return slices.Contains(urls, m.url()) })
}

// others returns the hosts of all machines except m.
func (p *plan) others(m machine) (hosts []string) {
	for _, other := range p.Machines {
		if other != m {
			hosts = append(hosts, other.host())
		}
	}
	return hosts
}

// settings returns the node.env of a machine.
func (p *plan) settings(m machine) string {
	var join []string
	for _, host := range p.others(m) {
		join = append(join, net.JoinHostPort(host, gossipPort))
	}
	text := "# Settings of cairn-node.service, read when it starts. Each flag of 'cairn-node -help' is a variable.\n"
	set := func(name, value string) {
		if value != "" {
			text += name + "=" + shellWord(value) + "\n"
		}
	}

	set("CAIRN_ID", m.id())
	set("CAIRN_HTTP", net.JoinHostPort(m.host(), httpPort))
	set("CAIRN_RAFT", net.JoinHostPort(m.host(), raftPort))
	set("CAIRN_GOSSIP", net.JoinHostPort(m.host(), gossipPort))
	if m.Standby { // a standby is not behind the proxy, so it advertises its own URL
		set("CAIRN_ADVERTISE_HTTP", m.url())
		set("CAIRN_STANDBY", "true")
	} else {
		set("CAIRN_ADVERTISE_HTTP", cmp.Or(p.proxyURL(), m.url()))
	}
	set("CAIRN_EXPECT", strconv.Itoa(p.Expect))
	set("CAIRN_JOIN", strings.Join(join, ","))
	set("CAIRN_SECRET_FILE", "/etc/cairn/secret")
	set("CAIRN_TLS_CERT", "/etc/cairn/node.crt")
	set("CAIRN_TLS_KEY", "/etc/cairn/node.key")
	set("CAIRN_AUTH", "true")
	set("CAIRN_ARCHIVE", p.Archive)
	for _, name := range slices.Sorted(maps.Keys(p.Env)) {
		set(name, p.Env[name])
	}
	return text
}

// shellWord quotes a value only if it needs that, so that addresses stay easy to read and to replace.
func shellWord(s string) string {
	if plainWord.MatchString(s) {
		return s
	}
	return words.ShellQuote(s)
}
