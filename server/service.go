package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"sync"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"

	"cairn/internal/sleep"
	"cairn/server/node"
)

// notifyEvery is the interval between status notifications to systemd, unless its watchdog requires a shorter one.
const notifyEvery = time.Second

// notify sends a message to systemd, if that started the process. Unlike daemon.SdNotify, it gives up on an unresponsive one.
func notify(message string) error {
	socket := os.Getenv("NOTIFY_SOCKET")
	if socket == "" {
		return nil
	}
	conn, err := net.Dial("unixgram", socket)
	if err != nil {
		return err
	}
	if err = conn.SetDeadline(time.Now().Add(time.Second)); err == nil {
		_, err = conn.Write([]byte(message))
	}
	return errors.Join(err, conn.Close())
}

// pingWatchdog periodically sends systemd a watchdog ping and the status, until stop is called.
func pingWatchdog(logger *slog.Logger, status func() string) (stop func()) {
	limit, err := daemon.SdWatchdogEnabled(false)
	if err != nil {
		logger.Warn("the watchdog setting of the service manager can't be read", "error", err)
	}
	var notifying sync.WaitGroup
	ctx, cancel := context.WithCancel(context.Background())
	notifying.Go(func() {
		for os.Getenv("NOTIFY_SOCKET") != "" && sleep.For(ctx, cmp.Or(min(limit/3, notifyEvery), notifyEvery)) == nil {
			_ = notify(daemon.SdNotifyWatchdog + "\n" + status()) // the next iteration tries again
		}
	})
	return func() {
		cancel()
		notifying.Wait()
	}
}

// notifyService reports startup to systemd, the status until ctx is done, and then that the node is stopping. It does not
// wait for a quorum, because starting the nodes sequentially would then block at the first one.
func notifyService(ctx context.Context, n *node.Node, logger *slog.Logger, lines *recentWarnings) {
	if err := notify(daemon.SdNotifyReady + "\n" + status(n, lines)); err != nil {
		logger.Warn("could not notify the service manager that the node is up", "error", err)
	}
	stop := pingWatchdog(logger, func() string { return status(n, lines) })
	<-ctx.Done()
	stop()
	_ = notify(daemon.SdNotifyStopping + "\nSTATUS=saving its state")
}

// notifyFailure shows the reason for exiting in `systemctl status`, which displays no log lines between restarts.
func notifyFailure(err error) { _ = notify("STATUS=" + oneLine(err)) } // best effort: the reason is also logged

// status returns the text for `systemctl status`. While the node is not ready, it includes the latest warning, which
// usually gives the cause. It acquires the same locks as every request, so that a deadlocked node stops pinging the
// watchdog.
func status(n *node.Node, lines *recentWarnings) string {
	n.Machine().View(0).Close()
	err := n.Established()
	if err == nil {
		return "STATUS=ready"
	}
	if warning := lines.newestSince(time.Now()); warning != "" {
		err = fmt.Errorf("%w; %s", err, warning)
	}
	return "STATUS=not ready: " + oneLine(err)
}
