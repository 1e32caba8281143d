package proc

import (
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// CPU returns the user and kernel time used so far. It reads the processes' CPU
// clocks, because /proc/PID/stat counts in steps of 10 ms.
func CPU(pids []int) (total time.Duration, err error) {
	for _, pid := range pids {
		var t unix.Timespec
		if err := unix.ClockGettime(int32(^pid<<3|2), &t); err != nil { // as clock_getcpuclockid(3) computes it
			return 0, fmt.Errorf("read the CPU time of process %d: %w", pid, err)
		}
		total += time.Duration(t.Nano())
	}
	return total, nil
}

// SegmentsBetween counts the TCP segments with data that the processes have sent
// each other on the IPv4 connections that are open now.
func SegmentsBetween(pids []int) (total uint64, err error) {
	owned := map[string]bool{}
	for _, pid := range pids {
		fds, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", pid))
		for _, fd := range fds {
			if target, err := os.Readlink(fd); err == nil {
				owned[target] = true
			}
		}
	}
	sent := map[[2]uint16]uint32{} // by source and destination port
	err = eachSocket(func(m []byte) {
		if owned[fmt.Sprintf("socket:[%d]", binary.NativeEndian.Uint32(m[inodeOffset:]))] {
			sent[[2]uint16{binary.BigEndian.Uint16(m[portsOffset:]), binary.BigEndian.Uint16(m[portsOffset+2:])}] = dataSegments(m[attributesOffset:])
		}
	})
	for ports, n := range sent {
		if _, both := sent[[2]uint16{ports[1], ports[0]}]; both {
			total += uint64(n)
		}
	}
	return total, err
}

// See sock_diag(7).
const (
	portsOffset, inodeOffset, attributesOffset = 4, 68, 72 // in struct inet_diag_msg

	diagInfo = 2 // INET_DIAG_INFO, the attribute that holds a struct tcp_info
)

// eachSocket passes the inet_diag_msg of every established connection to visit.
func eachSocket(visit func(message []byte)) error {
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, unix.NETLINK_SOCK_DIAG)
	if err != nil {
		return os.NewSyscallError("sock_diag", err)
	}
	defer unix.Close(fd)
	request := struct {
		unix.NlMsghdr
		Family, Protocol, Extensions, _ uint8
		States                          uint32
		_                               [48]byte
	}{Family: unix.AF_INET, Protocol: unix.IPPROTO_TCP, Extensions: 1 << (diagInfo - 1), States: 1 << unix.BPF_TCP_ESTABLISHED}
	request.NlMsghdr = unix.NlMsghdr{Len: uint32(binary.Size(request)), Type: unix.SOCK_DIAG_BY_FAMILY, Flags: unix.NLM_F_REQUEST | unix.NLM_F_DUMP}
	encoded, _ := binary.Append(nil, binary.NativeEndian, request)
	if _, err := unix.Write(fd, encoded); err != nil {
		return os.NewSyscallError("sock_diag", err)
	}
	for buffer := make([]byte, 64<<10); ; {
		n, err := unix.Read(fd, buffer)
		if err != nil {
			return os.NewSyscallError("sock_diag", err)
		}
		messages, err := syscall.ParseNetlinkMessage(buffer[:n])
		if err != nil {
			return os.NewSyscallError("sock_diag", err)
		}
		for _, m := range messages {
			if m.Header.Type == unix.NLMSG_DONE || m.Header.Type == unix.NLMSG_ERROR {
				if code := int32(binary.NativeEndian.Uint32(m.Data)); code < 0 {
					return os.NewSyscallError("sock_diag", syscall.Errno(-code))
				}
				return nil
			}
			visit(m.Data)
		}
	}
}

func dataSegments(attributes []byte) uint32 {
	const at = unix.SizeofRtAttr + int(unsafe.Offsetof(unix.TCPInfo{}.Data_segs_out))
	for len(attributes) >= at+4 {
		if binary.NativeEndian.Uint16(attributes[2:]) == diagInfo {
			return binary.NativeEndian.Uint32(attributes[at:])
		}
		length := int(binary.NativeEndian.Uint16(attributes))
		attributes = attributes[min((length+3)&^3, len(attributes)):]
	}
	return 0
}
