package lab

import (
	"errors"
	"fmt"
	"runtime"

	"golang.org/x/sys/unix"
)

// namespace is a network namespace. It exists as long as ns is open or a process is in it.
type namespace struct {
	ns int // file descriptor of the namespace
	// control is a socket of this namespace. Requests about devices apply to the namespace of their
	// socket, on any thread.
	control int
}

// onOwnThread runs f on a new thread, which ends after it. So no other goroutine runs in a
// namespace that f has entered.
func onOwnThread(f func() error) error {
	done := make(chan error, 1)
	go func() {
		runtime.LockOSThread() // never unlocked, so that the thread ends
		done <- f()
	}()
	return <-done
}

// newNamespace creates a network namespace with an active loopback device.
func newNamespace() (*namespace, error) {
	var n *namespace
	err := onOwnThread(func() (err error) {
		if err = unix.Unshare(unix.CLONE_NEWNET); err != nil {
			return fmt.Errorf("make a network namespace: %w", err)
		}
		n, err = currentNamespace()
		return err
	})
	if err != nil {
		return nil, err
	}
	if err := n.up("lo"); err != nil {
		n.close()
		return nil, err
	}
	return n, nil
}

// currentNamespace opens the namespace of the calling thread.
func currentNamespace() (*namespace, error) {
	ns, err := unix.Open("/proc/thread-self/ns/net", unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, fmt.Errorf("open the network namespace: %w", err)
	}
	control, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		_ = unix.Close(ns)
		return nil, fmt.Errorf("open a socket in the network namespace: %w", err)
	}
	return &namespace{ns: ns, control: control}, nil
}

func (n *namespace) close() error {
	return errors.Join(unix.Close(n.control), unix.Close(n.ns))
}

// enter moves the calling thread into the namespace.
func (n *namespace) enter() error {
	if err := unix.Setns(n.ns, unix.CLONE_NEWNET); err != nil {
		return fmt.Errorf("enter the network namespace: %w", err)
	}
	return nil
}

// up activates a device, with additional flags.
func (n *namespace) up(device string, flags ...uint16) error {
	req, err := unix.NewIfreq(device)
	if err != nil {
		return fmt.Errorf("device %q: %w", device, err)
	}
	if err := unix.IoctlIfreq(n.control, unix.SIOCGIFFLAGS, req); err != nil {
		return fmt.Errorf("read the flags of %s: %w", device, err)
	}
	all := req.Uint16() | unix.IFF_UP
	for _, f := range flags {
		all |= f
	}
	req.SetUint16(all)
	if err := unix.IoctlIfreq(n.control, unix.SIOCSIFFLAGS, req); err != nil {
		return fmt.Errorf("set %s up: %w", device, err)
	}
	return nil
}

// address gives a device an address in a /24 network.
func (n *namespace) address(device string, address [4]byte) error {
	for _, set := range []struct {
		request uint
		value   [4]byte
	}{{unix.SIOCSIFADDR, address}, {unix.SIOCSIFNETMASK, [4]byte{255, 255, 255, 0}}} {
		req, err := unix.NewIfreq(device)
		if err != nil {
			return fmt.Errorf("device %q: %w", device, err)
		}
		if err := req.SetInet4Addr(set.value[:]); err != nil {
			return fmt.Errorf("address %v: %w", set.value, err)
		}
		if err := unix.IoctlIfreq(n.control, set.request, req); err != nil {
			return fmt.Errorf("give %s its address: %w", device, err)
		}
	}
	return nil
}
