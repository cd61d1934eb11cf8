package lab

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"

	"cairn/internal/launch"
)

// insideVariable is set inside the namespaces to the original user ID.
const insideVariable = "JEPSEN_LAB_UID"

// Enter re-executes the program in new PID, mount and network namespaces, plus a user namespace unless it runs as root. It must be the
// first call in main. The outer process forwards signals and exits with the inner one's status, or 128+N after signal N. In the inner
// process, Enter returns nil. If it fails, [MaySkip] reports whether a test may be skipped.
func Enter() error {
	if os.Getenv(insideVariable) != "" {
		if err := prepareNamespaces(); err != nil {
			return fmt.Errorf("set up the new namespaces: %w", err)
		}
		return nil
	}
	status, err := runInside()
	if err != nil {
		return fmt.Errorf("start in new namespaces as uid %d: %w (they need root with CAP_SYS_ADMIN, or user namespaces that every user may make)", os.Getuid(), err)
	}
	os.Exit(status)
	return nil
}

// MaySkip reports whether a test may be skipped if Enter fails. It is false for root with CI=true, so that CI cannot skip silently.
func MaySkip() bool {
	uid := cmp.Or(os.Getenv(insideVariable), strconv.Itoa(os.Getuid()))
	return uid != "0" || os.Getenv("CI") != "true"
}

// runInside runs this program in new namespaces and returns its exit status.
func runInside() (int, error) {
	self, err := os.Executable()
	if err != nil {
		return 0, err
	}
	uid, gid := os.Getuid(), os.Getgid()
	cmd := exec.Command(self, os.Args[1:]...)
	cmd.Args[0] = os.Args[0]
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	cmd.Env = append(os.Environ(), insideVariable+"="+strconv.Itoa(uid))
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags: syscall.CLONE_NEWNS | syscall.CLONE_NEWNET | syscall.CLONE_NEWPID,
		// A terminal sends signals to the whole process group, but one is enough here.
		Setpgid: true,
	}
	if uid != 0 {
		cmd.SysProcAttr.Cloneflags |= syscall.CLONE_NEWUSER
		cmd.SysProcAttr.UidMappings = []syscall.SysProcIDMap{{ContainerID: 0, HostID: uid, Size: 1}}
		cmd.SysProcAttr.GidMappings = []syscall.SysProcIDMap{{ContainerID: 0, HostID: gid, Size: 1}}
	}
	signals := make(chan os.Signal, 8)
	signal.Notify(signals, syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGQUIT)
	defer signal.Stop(signals)
	inside, err := launch.Start(cmd)
	if err != nil {
		return 0, err
	}
	for {
		select {
		case s := <-signals:
			inside.Signal(s)
		case <-inside.Ended():
			if status, ok := inside.Wait().Sys().(syscall.WaitStatus); ok && status.Signaled() {
				return 128 + int(status.Signal()), nil // as a shell reports it
			}
			return inside.Wait().ExitCode(), nil
		}
	}
}

// prepareNamespaces sets up the new namespaces and probes everything that New needs, to detect missing permissions early.
func prepareNamespaces() error {
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
		return fmt.Errorf("keep mounts to itself: %w", err)
	}
	// In a container the kernel may refuse to mount /proc in a user namespace. That is not
	// necessary: the old /proc shows the processes too, with the numbers that they have outside.
	if err := unix.Mount("proc", "/proc", "proc", unix.MS_NOSUID|unix.MS_NODEV|unix.MS_NOEXEC, ""); err != nil && !errors.Is(err, unix.EPERM) {
		return fmt.Errorf("mount /proc: %w", err)
	}
	if err := up("lo", 0); err != nil {
		return err
	}
	ns, err := newNamespace()
	if err != nil {
		return err
	}
	defer ns.Close()
	probe := newSwitch(0)
	defer probe.close()
	return probe.attach(1, ns)
}
