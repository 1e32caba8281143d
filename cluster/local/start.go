package local

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ringfort/ringfort/internal/fanout"
)

// This file says how node processes are started, with free ports.

// Exit codes of kvnode: when its flags are wrong, and when it could not bind its
// ports.
const (
	exitUsage        = 2
	exitAddressInUse = 4
)

// maxPortRounds bounds how often a node is started again with another port because a
// different program took its port between our check and its start.
const maxPortRounds = 5

// StartError says that a node died before it answered.
type StartError struct {
	Node string
	// ExitCode is -1 when the node was killed by a signal or its code is not
	// known, because it was not this process that started it.
	ExitCode int
	// Late: it had answered before, or was not started just now.
	Late    bool
	LogPath string
	LastLog []string // what it logged since it was started, at most 10 lines
	Command []string // its command line, if it was started just now
}

func (e *StartError) Error() string {
	var b strings.Builder
	b.WriteString(e.Node + " died")
	if !e.Late {
		b.WriteString(" during startup")
	}
	if e.ExitCode >= 0 {
		fmt.Fprintf(&b, " with exit code %d", e.ExitCode)
	}
	fmt.Fprintf(&b, "; last lines of %s:", e.LogPath)
	for _, line := range e.LastLog {
		b.WriteString("\n  " + line)
	}
	if len(e.LastLog) == 0 {
		b.WriteString(" (the log is empty)")
	}
	if len(e.Command) > 0 {
		b.WriteString("\n  started as: " + strings.Join(e.Command, " "))
	}
	return b.String()
}

// start starts the given nodes and waits until all of st's nodes among them
// answer. The caller holds the directory's lock.
func (c *Cluster) start(ctx context.Context, st *state, nodes []*nodeState, cfg Config) error {
	check := st.changed && len(st.NodeFlags) > 0
	if len(nodes) == 0 && !check {
		return c.save(st)
	}
	binary, err := findBinary(st.Binary)
	if err == nil && check {
		err = c.checkFlags(ctx, st, binary)
	}
	if err != nil {
		return err
	}
	if len(nodes) == 0 {
		return c.save(st)
	}
	free := newPorts(cfg.FirstPort, st.Nodes)
	defer free.release()
	free.nodeFlags = st.NodeFlags
	if lacksEtcdPort(ctx, binary) {
		free.nodeFlags = append(slices.Clone(st.NodeFlags), etcdFlag+"=off") // which leaves the port without an address
	}
	for _, n := range nodes {
		if slices.Contains(cfg.Readdress, n.Name) {
			n.Listen, n.Gossip = "", "" // the ports stay in use for others
			n.forgetClientPorts()
		}
	}
	for round := 1; ; round++ {
		offsets, err := c.spawnAll(st, nodes, binary, free, cfg)
		if err != nil {
			return err
		}
		failed := c.awaitAnswers(ctx, nodes, offsets)
		for i, err := range failed {
			if died := (*StartError)(nil); errors.As(err, &died) {
				died.Command = append([]string{binary}, c.arguments(st, nodes[i])...)
			}
		}
		portTaken, err := sortFailures(nodes, failed)
		if len(portTaken) == 0 || round == maxPortRounds {
			return errors.Join(errors.Join(failed...), c.save(st))
		}
		if err != nil {
			return err
		}
		nodes = portTaken
	}
}

// spawnAll gives every node its ports and starts it. The state is saved before,
// so that the directory knows its nodes, and after, with their processes.
//
// offsets tell where in its log each node's new start begins.
func (c *Cluster) spawnAll(st *state, nodes []*nodeState, binary string, free *ports, cfg Config) (offsets []int64, err error) {
	for _, n := range nodes {
		if err := free.assign(n, cfg.note); err != nil {
			return nil, err
		}
		if err := os.MkdirAll(filepath.Dir(c.LogPath(n.Name)), 0o755); err != nil {
			return nil, err
		}
	}
	if err := c.save(st); err != nil {
		return nil, err
	}
	for _, n := range nodes {
		offset := int64(0)
		if info, err := os.Stat(c.LogPath(n.Name)); err == nil {
			offset = info.Size()
		}
		offsets = append(offsets, offset)
		home := filepath.Dir(c.LogPath(n.Name))
		n.Process, err = spawn(binary, c.arguments(st, n), home, c.LogPath(n.Name))
		if err != nil {
			return nil, errors.Join(fmt.Errorf("start %s: %w", n.Name, err), c.save(st))
		}
		n.StartedAt, n.LogOffset, n.Stopped = time.Now().UTC(), offset, false
	}
	return offsets, c.save(st)
}

// FlagsError says that kvnode refuses the flags for the nodes. They were not
// remembered, and no node was started with them.
type FlagsError struct {
	Flags  []string
	Faults []string // kvnode's own words, a line each
}

func (e *FlagsError) Error() string {
	return "kvnode rejected the flags " + strings.Join(e.Flags, " ") + ":\n" + strings.Join(e.Faults, "\n")
}

// flagCheckTimeout bounds a check of flags: it starts nothing.
const flagCheckTimeout = 10 * time.Second

// checkFlags has kvnode look at the flags before they are remembered: wrong ones
// would keep every node from its next start, whenever that is. A kvnode that cannot
// be asked is no reason to refuse them.
func (c *Cluster) checkFlags(ctx context.Context, st *state, binary string) error {
	ctx, cancel := context.WithTimeout(ctx, flagCheckTimeout)
	defer cancel()
	n := *st.Nodes[0] // the flags are the same for all
	n.Listen, n.Gossip = cmp.Or(n.Listen, "127.0.0.1:7401"), cmp.Or(n.Gossip, "127.0.0.1:7501")
	n.forgetClientPorts()                   // binary may be older than the one that had them
	home := filepath.Dir(c.LogPath(n.Name)) // relative paths in flags lead from there
	if err := os.MkdirAll(home, 0o755); err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, binary, append([]string{"config", "check"}, c.arguments(st, &n)...)...)
	cmd.Dir = home
	out, err := cmd.CombinedOutput()
	exit := (*exec.ExitError)(nil)
	if !errors.As(err, &exit) || exit.ExitCode() != exitUsage {
		return nil
	}
	refused := &FlagsError{Flags: st.NodeFlags}
	for line := range strings.Lines(string(out)) {
		line = strings.TrimSpace(strings.TrimPrefix(line, "kvnode: "))
		if line != "" && !strings.HasPrefix(line, "see kvnode --help") {
			refused.Faults = append(refused.Faults, line)
		}
	}
	return refused
}

func (c *Cluster) arguments(st *state, n *nodeState) []string {
	args := []string{
		"--name", n.Name,
		"--data-dir", c.DataDir(n.Name),
		"--listen", n.Listen,
		"--gossip-listen", n.Gossip,
		"--admin-listen", "127.0.0.1:0", // it says which port it got; NodeFlags may choose one
	}
	for _, port := range clientPorts {
		if address := *port.address(n); address != "" {
			args = append(args, port.flag, address)
		}
	}
	if seeds := st.seeds(n); seeds != "" {
		args = append(args, "--join", seeds)
	}
	if c.Certs() != "" {
		args = append(args, "--certs", filepath.Join(c.certsDir(), n.Name))
	}
	return append(args, st.NodeFlags...)
}

// awaitAnswers waits for all nodes at the same time; errors[i] belongs to
// nodes[i].
func (c *Cluster) awaitAnswers(ctx context.Context, nodes []*nodeState, offsets []int64) []error {
	failed := make([]error, len(nodes))
	fanout.Each(fanout.AtOnce, nodes, func(i int, n *nodeState) { failed[i] = c.awaitAnswer(ctx, n, offsets[i]) })
	return failed
}

// awaitAnswer waits until a node answers under its name or its process is gone.
func (c *Cluster) awaitAnswer(ctx context.Context, n *nodeState, offset int64) error {
	admin, closeConn, err := c.dial(n.Listen)
	if err != nil {
		return err
	}
	defer closeConn()
	err = poll(ctx, func() (bool, error) {
		if n.Process.look() == gone {
			code, final := n.Process.reap()
			if !final {
				return false, nil
			}
			return false, c.startError(n, code, offset)
		}
		// A stranger on the same port answers under another name, or is no node.
		answer, err := nodeStatus(ctx, admin)
		if err != nil || answer.GetNode().GetName() != n.Name {
			return false, nil
		}
		n.Admin = answer.GetAdminAddress()
		return true, nil
	})
	return notReady(ctx, err, "%s (pid %d) is running but does not respond on %s; its log is %s",
		n.Name, n.Process.PID, n.Listen, c.LogPath(n.Name))
}

func (c *Cluster) startError(n *nodeState, code int, offset int64) *StartError {
	return &StartError{Node: n.Name, ExitCode: code, LogPath: c.LogPath(n.Name), LastLog: lastLines(c.LogPath(n.Name), offset, 10)}
}

// sortFailures separates the nodes whose port was taken from failures that starting
// again does not help.
func sortFailures(nodes []*nodeState, failed []error) (portTaken []*nodeState, final error) {
	for i, err := range failed {
		if died, is := errors.AsType[*StartError](err); is && died.ExitCode == exitAddressInUse {
			portTaken = append(portTaken, nodes[i])
		} else {
			final = errors.Join(final, err)
		}
	}
	return portTaken, final
}

// lastLines returns the last n lines of the file's part behind offset.
func lastLines(path string, offset int64, n int) []string {
	f, err := os.Open(path)
	if err != nil {
		return nil
	}
	defer f.Close()
	const enough = 64 << 10
	if info, err := f.Stat(); err == nil {
		offset = max(offset, info.Size()-enough)
	}
	raw, err := io.ReadAll(io.NewSectionReader(f, offset, enough))
	if err != nil {
		return nil
	}
	raw = bytes.TrimRight(raw, "\n")
	if len(raw) == 0 {
		return nil
	}
	lines := strings.Split(string(raw), "\n")
	return lines[max(0, len(lines)-n):]
}

// Where the search for free ports starts, below the range that Linux hands to
// outgoing connections: a port from that range could be taken by anybody while
// its node is down.
const (
	firstListenPort = 7401
	gossipPortBelow = 100
	maxPort         = 65535
	maxPortTries    = 2000
)

// ports hands out free ports of the loopback address, none of them twice.
type ports struct {
	used   map[int]bool
	probe  func(port int, udp bool) bool
	claims map[int]net.Listener // until the nodes have bound them
	listen int
	gossip int
	// nodeFlags may fix client ports, or turn them off.
	nodeFlags []string
}

// newPorts searches from first on; 0 means from where the cluster's first node
// is, or firstListenPort.
func newPorts(first int, nodes []*nodeState) *ports {
	if first == 0 && len(nodes) > 0 {
		first = portOf(nodes[0].Listen)
	}
	first = cmp.Or(first, firstListenPort)
	p := &ports{used: map[int]bool{}, claims: map[int]net.Listener{}, listen: first, gossip: max(first-gossipPortBelow, 1024)}
	p.probe = p.claim
	for _, n := range nodes {
		p.used[portOf(n.Listen)] = true
		p.used[portOf(n.Gossip)] = true
		for _, port := range clientPorts {
			p.used[portOf(*port.address(n))] = true
		}
	}
	return p
}

// assign gives a node that is about to start its addresses. Recorded ones
// are kept while they are free; note tells when one is not.
func (p *ports) assign(n *nodeState, note func(format string, args ...any)) error {
	var err error
	n.Listen, err = p.keepOrTake(n.Name+"'s gRPC", n.Listen, p.listen, false, note)
	if err != nil {
		return err
	}
	n.Gossip, err = p.keepOrTake(n.Name+"'s gossip", n.Gossip, p.gossip, true, note)
	if err != nil {
		return err
	}
	return p.assignClientPorts(n, note)
}

// keepOrTake returns addr if its port is free, or else the first free port at or above from. If
// from is 0, the kernel picks the port.
func (p *ports) keepOrTake(what, addr string, from int, udp bool, note func(string, ...any)) (string, error) {
	old := portOf(addr)
	if old != 0 && p.probe(old, udp) {
		return addr, nil
	}
	for port := range candidates(from) {
		if p.used[port] || !p.probe(port, udp) {
			continue
		}
		p.used[port] = true
		if old != 0 {
			note("%s port %d is taken by another program: using %d", what, old, port)
		}
		return net.JoinHostPort("127.0.0.1", strconv.Itoa(port)), nil
	}
	return "", fmt.Errorf("no free port for %s at or above %d", what, from)
}

// candidates yields the ports to try: those at or above from, or if that is 0, the kernel's picks.
func candidates(from int) iter.Seq[int] {
	return func(yield func(int) bool) {
		for i := range maxPortTries {
			port := from + i
			if from == 0 {
				port = reserveEphemeralPort()
			}
			if port == 0 || port > maxPort || !yield(port) {
				return
			}
		}
	}
}

// claim reports whether the port is free, and keeps other clusters of the machine off it until
// release. What keeps them off is an abstract socket: it belongs to one process of a network
// namespace, which is exactly how far ports reach, and is free when that dies.
func (p *ports) claim(port int, udp bool) bool {
	if p.claims[port] != nil {
		return portIsFree(port, udp)
	}
	held, err := net.Listen("unix", "@ringfort-local-port-"+strconv.Itoa(port))
	if err != nil {
		return false
	}
	if !portIsFree(port, udp) {
		held.Close()
		return false
	}
	p.claims[port] = held
	return true
}

func (p *ports) release() {
	for _, held := range p.claims {
		held.Close()
	}
}

// portIsFree binds the port for a moment. Gossip needs it for TCP and UDP.
func portIsFree(port int, udp bool) bool {
	addr := net.JoinHostPort("127.0.0.1", strconv.Itoa(port))
	l, err := net.Listen("tcp", addr)
	if err != nil {
		return false
	}
	defer l.Close()
	if !udp {
		return true
	}
	u, err := net.ListenPacket("udp", addr)
	if err != nil {
		return false
	}
	u.Close()
	return true
}

func portOf(addr string) int {
	_, text, err := net.SplitHostPort(addr)
	if err != nil {
		return 0
	}
	port, err := strconv.Atoi(text)
	if err != nil {
		return 0
	}
	return port
}
