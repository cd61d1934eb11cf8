package server

import (
	"cmp"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"

	"cairn/server/node"
)

// notifyEvery is the interval between status notifications to systemd, unless its watchdog requires a shorter one.
const notifyEvery = time.Second

// notifyService reports startup to systemd, if that started the process, and then periodically sends the status and
// watchdog pings. It does not wait for a quorum, because starting the nodes sequentially would then block at the first
// one. The returned function reports that the node is stopping.
func notifyService(n *node.Node, logger *slog.Logger, lines *recentWarnings) (stopping func()) {
	limit, err := daemon.SdWatchdogEnabled(false)
	if err != nil {
		logger.Warn("the watchdog setting of the service manager can't be read", "error", err)
	}
	notified, err := daemon.SdNotify(false, daemon.SdNotifyReady+"\n"+status(n, lines))
	if err != nil {
		logger.Warn("could not notify the service manager that the node is up", "error", err)
	}
	if !notified {
		return func() {}
	}
	var notifying sync.WaitGroup
	end := make(chan struct{})
	notifying.Go(func() {
		ticks := time.NewTicker(cmp.Or(min(limit/3, notifyEvery), notifyEvery))
		defer ticks.Stop()
		for {
			select {
			case <-ticks.C:
				// An error needs no handling: the next tick tries again.
				_, _ = daemon.SdNotify(false, daemon.SdNotifyWatchdog+"\n"+status(n, lines))
			case <-end:
				return
			}
		}
	})
	return func() {
		close(end)
		notifying.Wait()
		_, _ = daemon.SdNotify(false, daemon.SdNotifyStopping+"\nSTATUS=saving its state")
	}
}

// notifyFailure shows the reason for exiting in `systemctl status`, which displays no log lines between restarts. It
// waits at most one second for an unresponsive systemd.
func notifyFailure(err error) {
	sent := make(chan struct{})
	go func() {
		defer close(sent)
		_, _ = daemon.SdNotify(false, "STATUS="+oneLine(err)) // best effort: the reason is also logged
	}()
	select {
	case <-sent:
	case <-time.After(time.Second):
	}
}

// status returns the text for `systemctl status`. While the node is not ready, it includes the latest warning, which
// usually gives the cause. It acquires the same locks as every request, so that a deadlocked node stops pinging the
// watchdog.
func status(n *node.Node, lines *recentWarnings) string {
	n.Machine().View(0).Close()
	err := n.Cluster().Established()
	if err == nil {
		return "STATUS=ready"
	}
	if warning := lines.newestSince(time.Now()); warning != "" {
		err = fmt.Errorf("%w; %s", err, warning)
	}
	return "STATUS=not ready: " + oneLine(err)
}
