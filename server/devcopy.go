package server

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"slices"

	"cairn/event"
	"cairn/internal/launch"
	"cairn/server/node"
)

// Copy describes a development node whose data was restored from another cluster.
type Copy struct {
	Data       string // the data directory, which must not know any peers
	SecretFile string // the copy's own secret
	FreePorts  bool   // listen on free ports, as DevSingle does, instead of those of Dev's first node
}

// localSettings are the settings that a Copy takes from the environment. The environment may be that of the original, so
// the list must contain nothing that names a peer, an archive, a witness, a config file or a credential.
var localSettings = []string{"log-level", "log-format", "allow-origin", "disk-reserve"}

// DevCopy is like DevSingle, but runs the node that c describes.
func DevCopy(ctx context.Context, version string, c Copy, stderr io.Writer, up func(url string)) (err error) {
	n := devNodes("")[0]
	if c.FreePorts {
		ports := launch.SinglePorts()
		defer ports.Close()
		if n, err = ports.Node("", ""); err != nil {
			return err
		}
	}
	n.ID = "" // the restore has stored it
	n.Data = c.Data
	return dev(ctx, version, []launch.Node{n}, c.getenv, stderr, func(urls []string) { up(urls[0]) })
}

// getenv returns an environment variable as the copy sees it.
func (c Copy) getenv(name string) string {
	switch {
	case name == variable("secret-file"):
		return c.SecretFile
	case slices.ContainsFunc(localSettings, func(setting string) bool { return variable(setting) == name }):
		return os.Getenv(name)
	}
	return ""
}

// MarkWork records in the log of a stopped single node that it may have work. A restore pauses work only in such a log,
// so a later restore of this one also pauses the consumer groups and timers that are defined after it. The node runs
// briefly, on loopback and without a client port.
func MarkWork(ctx context.Context, version, dir string) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	o := node.Options{Dir: dir, Version: buildVersion(version), Logger: slog.New(slog.DiscardHandler), OnFatal: cancel}
	o.Cluster.Raft.Bind = "127.0.0.1:0"
	o.Cluster.Gossip.Bind = "127.0.0.1:0"
	o.Cluster.Expect = 1
	n, err := node.Start(ctx, o)
	if err != nil {
		return err
	}
	if !awaitReady(ctx, []*node.Node{n}) {
		return errors.Join(context.Cause(ctx), n.Stop())
	}
	command, err := event.SystemCommand(event.StreamGroups, event.TypeTimersUsed, struct{}{})
	if err != nil {
		return errors.Join(err, n.Stop())
	}
	outcome, err := n.Cluster().ProposeSystem(ctx, command)
	if err == nil && !outcome.OK() {
		err = fmt.Errorf("record that the log may have work: %s", outcome.Reason)
	}
	return errors.Join(err, n.Stop())
}
