package lab

import (
	"encoding/binary"
	"fmt"
	"net"
	"slices"

	"golang.org/x/sys/unix"
)

// A device request is one netlink message, in native byte order with 4-byte alignment:
//
//	┌────────┬──────┬───────┬─────┬──────┐┌───────────┐┌──────────────────────
//	│ length │ type │ flags │ seq │ port ││ ifinfomsg ││ length type value …
//	│   4    │  2   │   2   │  4  │  4   ││    16     ││   2     2
//	└────────┴──────┴───────┴─────┴──────┘└───────────┘└──────────────────────
//
// The kernel responds with an error message, in which 0 means success.

// vethInfoPeer is the attribute for the other end of a veth pair.
const vethInfoPeer = 1

// hardwareAddress is the size of an Ethernet address in bytes.
const hardwareAddress = 6

// attribute returns one netlink attribute with a value.
func attribute(kind uint16, value ...byte) []byte {
	b := make([]byte, unix.SizeofRtAttr, unix.SizeofRtAttr+len(value)+3)
	binary.NativeEndian.PutUint16(b, uint16(unix.SizeofRtAttr+len(value)))
	binary.NativeEndian.PutUint16(b[2:], kind)
	b = append(b, value...)
	for len(b)%4 != 0 {
		b = append(b, 0)
	}
	return b
}

func textAttribute(kind uint16, text string) []byte {
	return attribute(kind, append([]byte(text), 0)...)
}

// aboutDevice returns the beginning of a request that names a device and sets some of its flags.
func aboutDevice(name string, flags uint32) []byte {
	b := make([]byte, unix.SizeofIfInfomsg)
	binary.NativeEndian.PutUint32(b[8:], flags)
	binary.NativeEndian.PutUint32(b[12:], flags) // the mask of the flags to change
	return append(b, textAttribute(unix.IFLA_IFNAME, name)...)
}

// newVeth creates a veth pair: far in the harness's namespace, and near in ns, with the given
// hardware address. Both are inactive.
func newVeth(far, near string, address [hardwareAddress]byte, ns *namespace) error {
	fd := binary.NativeEndian.AppendUint32(nil, uint32(ns.Fd()))
	size := attribute(unix.IFLA_MTU, binary.NativeEndian.AppendUint32(nil, mtu)...)
	peer := slices.Concat(aboutDevice(near, 0), size,
		attribute(unix.IFLA_ADDRESS, address[:]...),
		attribute(unix.IFLA_NET_NS_FD, fd...))
	pair := slices.Concat(aboutDevice(far, 0), size,
		attribute(unix.IFLA_LINKINFO, slices.Concat(
			textAttribute(unix.IFLA_INFO_KIND, "veth"),
			attribute(unix.IFLA_INFO_DATA, attribute(vethInfoPeer, peer...)...))...))
	return askKernel("make the veth pair "+far, unix.RTM_NEWLINK, unix.NLM_F_CREATE|unix.NLM_F_EXCL, pair)
}

// deleteVeth removes a pair, named by its far end.
func deleteVeth(far string) error {
	return askKernel("remove "+far, unix.RTM_DELLINK, 0, aboutDevice(far, 0))
}

// up activates a device, with additional flags.
func up(device string, flags uint32) error {
	return askKernel("activate "+device, unix.RTM_SETLINK, 0, aboutDevice(device, unix.IFF_UP|flags))
}

// addAddress gives a device an address in a /24 network.
func addAddress(name string, address [4]byte) error {
	device, err := net.InterfaceByName(name)
	if err != nil {
		return err
	}
	ifaddrmsg := binary.NativeEndian.AppendUint32([]byte{unix.AF_INET, 24, 0, 0}, uint32(device.Index))
	return askKernel("give "+name+" its address", unix.RTM_NEWADDR, unix.NLM_F_CREATE, append(ifaddrmsg, attribute(unix.IFA_LOCAL, address[:]...)...))
}

// askKernel sends a netlink request in the calling thread's namespace, and waits for the response.
func askKernel(what string, kind, flags uint16, body []byte) error {
	s, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.NETLINK_ROUTE)
	if err != nil {
		return err
	}
	defer unix.Close(s)
	message := binary.NativeEndian.AppendUint32(nil, uint32(unix.SizeofNlMsghdr+len(body)))
	message = binary.NativeEndian.AppendUint16(message, kind)
	message = binary.NativeEndian.AppendUint16(message, flags|unix.NLM_F_REQUEST|unix.NLM_F_ACK)
	message = binary.NativeEndian.AppendUint32(message, 1)
	message = binary.NativeEndian.AppendUint32(message, 0)
	message = append(message, body...)
	if err := unix.Sendto(s, message, 0, &unix.SockaddrNetlink{Family: unix.AF_NETLINK}); err != nil {
		return err
	}
	answer := make([]byte, 4096)
	n, _, err := unix.Recvfrom(s, answer, 0)
	if err != nil {
		return err
	}
	if n < unix.SizeofNlMsghdr+4 || binary.NativeEndian.Uint16(answer[4:]) != unix.NLMSG_ERROR {
		return fmt.Errorf("netlink answer of %d bytes is not the expected one", n)
	}
	if code := int32(binary.NativeEndian.Uint32(answer[unix.SizeofNlMsghdr:])); code != 0 {
		return fmt.Errorf("%s: %w", what, unix.Errno(-code))
	}
	return nil
}
