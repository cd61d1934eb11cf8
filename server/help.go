package server

import (
	"fmt"
	"strings"
)

const helpHead = `cairn-node runs one node of a Cairn cluster, a replicated event store.
'cairn serve' is the same command.

Usage:
  cairn-node [flags]

Flags:
`

const helpTail = `
Each setting can also be an environment variable (-advertise-http is
CAIRN_ADVERTISE_HTTP) or a line of the config file (advertise_http: …). Flags
take precedence over the environment, and the environment over the file. SIZE is
a number of bytes, or of KiB, MiB or GiB: 64MiB. If a flag is repeated, the last
value wins, except that -join, -hosts and -allow-origin accumulate.

Examples:
  A single node, to try it out:
    cairn-node

  Three nodes on three machines; run this on each, with its own address:
    cairn-node -data /var/lib/cairn -expect 3 -secret-file /etc/cairn/secret \
      -http 10.0.0.1:7070 -raft 10.0.0.1:7071 -gossip 10.0.0.1:7072 \
      -join 10.0.0.1:7072,10.0.0.2:7072,10.0.0.3:7072

  A fourth node, a non-voter that replaces one of the three if it fails:
    cairn-node -data /var/lib/cairn -secret-file /etc/cairn/secret \
      -http 10.0.0.4:7070 -raft 10.0.0.4:7071 -gossip 10.0.0.4:7072 \
      -join 10.0.0.1:7072

  Three containers; run this in each, with its own name:
    cairn-node -data /data/node -expect 3 -secret-file /run/secrets/cairn \
      -advertise cairn-1 -join cairn-1:7072,cairn-2:7072,cairn-3:7072

SIGTERM and SIGINT stop a node cleanly: it finishes in-flight requests, transfers
leadership and saves its state. After SIGTERM it first keeps serving for -drain.
A second signal exits immediately. SIGHUP is ignored; restart a node to change
its settings.

The exit code is 10 if a restart cannot succeed without manual intervention, as with
an invalid setting or a removed node, and 1 after other errors.
`

// helpText is the output of -help.
func helpText() string {
	var b strings.Builder
	b.WriteString(helpHead)
	row := func(flag, help string) { fmt.Fprintf(&b, "  %-28s %s\n", strings.TrimSpace(flag), help) }
	EachFlag(func(name, value, _, help string) { row("-"+name+" "+value, help) })
	row("-help", "print this text")
	b.WriteString(helpTail)
	return b.String()
}
