package delaynet

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

const device = "delay"

// routes sends what processes write to the device. Only what comes back from it reaches the local table.
func routes(ports Ports) string {
	selection := "rule add priority 1 iif lo table 1"
	if ports != AllPorts {
		selection = fmt.Sprintf("%[1]s sport %[2]d-%[3]d\n%[1]s dport %[2]d-%[3]d", selection, ports.First, ports.Last)
	}
	return fmt.Sprintf(`link set lo up
link set %[1]s up mtu %[2]d txqueuelen %[3]d
route add 127.0.0.0/8 dev %[1]s src 127.0.0.1 table 1
%[4]s
rule add priority 2 table local
rule del priority 0
`, device, maxPacket, maxQueued, selection)
}

// Run runs a command in a new namespace, and waits for it. It needs root and the program ip.
func Run(cmd *exec.Cmd, roundTrip time.Duration, ports Ports) error {
	result := make(chan error)
	go func() {
		runtime.LockOSThread() // never unlocked, so the thread and its namespace end with this goroutine
		result <- runOnThread(cmd, roundTrip, ports)
	}()
	return <-result
}

func runOnThread(cmd *exec.Cmd, roundTrip time.Duration, ports Ports) error {
	if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
		return fmt.Errorf("create a network namespace: %w; run as root or under unshare -r", err)
	}
	tun, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("open /dev/net/tun: %w", err)
	}
	defer unix.Close(tun)
	if err := configure(tun, ports); err != nil {
		return fmt.Errorf("configure the delaying device: %w", err)
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	ctx, exited := context.WithCancel(context.Background())
	result := make(chan error, 1)
	go func() {
		defer exited()
		result <- cmd.Wait()
	}()
	if err := relay(ctx, tun, roundTrip/2); err != nil {
		return errors.Join(fmt.Errorf("relay packets: %w", err), cmd.Process.Signal(os.Interrupt), <-result)
	}
	return <-result
}

func configure(tun int, ports Ports) error {
	request, err := unix.NewIfreq(device)
	if err != nil {
		return err
	}
	request.SetUint16(unix.IFF_TUN | unix.IFF_NO_PI)
	if err := unix.IoctlIfreq(tun, unix.TUNSETIFF, request); err != nil {
		return err
	}
	for _, option := range []string{"route_localnet", "accept_local"} {
		if err := os.WriteFile("/proc/sys/net/ipv4/conf/"+device+"/"+option, []byte("1"), 0); err != nil {
			return err
		}
	}
	ip := exec.Command("ip", "-batch", "-")
	ip.Stdin = strings.NewReader(routes(ports))
	if out, err := ip.CombinedOutput(); err != nil {
		return fmt.Errorf("ip: %w: %s", err, out)
	}
	return nil
}
