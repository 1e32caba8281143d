package bundle

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/health"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/admin"
	"github.com/ringfort/ringfort/internal/bounded"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	nodesAtOnce = 8
	// maxMetricsBytes limits a node's decompressed metrics. gRPC limits every response to 4 MiB.
	maxMetricsBytes = 32 << 20
)

// Options say how to reach a cluster and what to collect.
type Options struct {
	// Route leads to the node at an address. It must be safe for concurrent use.
	Route func(address string) admin.Route
	// Endpoints pass requests on to the nodes whose own addresses cannot be reached.
	Endpoints  []string
	Timeout    time.Duration // of one request
	CPUProfile time.Duration // zero for none
	Now        time.Time
	Version    string // of kvctl
}

type collector struct {
	Options
	archive *archive
}

// source fetches the content of one file.
type source func(context.Context, admin.Conn) ([]byte, error)

// Write collects a bundle of the cluster that has the given status, which it redacts in place. It
// returns what is missing, and fails only if ctx ends or w does.
func Write(ctx context.Context, w io.Writer, status *adminv1.ClusterStatusResponse, o Options) ([]Missing, error) {
	if err := redact(status); err != nil {
		return nil, err
	}
	report := health.Diagnose(status, o.Now)
	c := collector{o, &archive{out: tar.NewWriter(w), manifest: manifest{o.Now, o.Version, []Missing{}}}}
	c.archive.addJSON("status.json", report)

	var all sync.WaitGroup
	all.Go(func() { c.cluster(ctx, report) })
	slots := make(chan struct{}, nodesAtOnce)
	for _, node := range report.Nodes {
		slots <- struct{}{}
		all.Go(func() {
			defer func() { <-slots }()
			c.node(ctx, node)
		})
	}
	all.Wait()
	if err := context.Cause(ctx); err != nil {
		return nil, err
	}
	return c.archive.close()
}

// cluster collects what one node reports for all.
func (c collector) cluster(ctx context.Context, report *health.Report) {
	from := append(systemAddresses(report), c.Endpoints...)
	for _, file := range []struct {
		name string
		source
	}{
		{"settings.json", message(admin.Conn.ListSettings, &adminv1.ListSettingsRequest{})},
		{"events.json", message(admin.Conn.Events, &adminv1.EventsRequest{Local: true})},
		{"plan.json", message(admin.Conn.PlacementPlan, &adminv1.PlacementPlanRequest{})},
		{"traffic.json", message(admin.Conn.Traffic, &adminv1.TrafficRequest{})},
		{"history.json", message(admin.Conn.History, &adminv1.HistoryRequest{})},
		{"slow-requests.json", message(admin.Conn.SlowRequests, &adminv1.SlowRequestsRequest{})},
	} {
		c.fetch(ctx, file.name, from, c.Timeout, file.source)
	}
}

// systemAddresses returns the addresses of the reachable replicas of the system shard, the leader first.
func systemAddresses(report *health.Report) (addresses []string) {
	system := report.Shard(uint64(shardmap.SystemShard))
	if system == nil {
		return nil
	}
	for _, node := range report.Nodes {
		switch {
		case system.Leader != nil && system.Leader.ID == node.ID:
			addresses = slices.Insert(addresses, 0, node.Address)
		case node.Reachable && slices.ContainsFunc(system.Replicas, func(r health.Replica) bool { return r.NodeID == node.ID }):
			addresses = append(addresses, node.Address)
		}
	}
	return addresses
}

// unsafeInPath matches what must not get from a node's name into a path.
var unsafeInPath = regexp.MustCompile(`[^A-Za-z0-9._-]`)

func (c collector) node(ctx context.Context, node health.Node) {
	dir := "nodes/" + unsafeInPath.ReplaceAllString(node.Name+"-"+shardmap.NodeID(node.ID).Short(), "_") + "/"
	from := slices.Concat([]string{node.Address}, c.Endpoints)
	// A node that is too busy or stuck to report its status may still deliver profiles.
	goroutines, err := c.ask(ctx, from, c.Timeout, profile(node.ID, "goroutine", 0))
	if err != nil && !node.Reachable {
		c.archive.add(dir, nil, fmt.Errorf("the node is unreachable: %s", node.Unreachable))
		return
	}
	c.fetch(ctx, dir+"status.json", from[:1], c.Timeout, message(admin.Conn.NodeStatus, &adminv1.NodeStatusRequest{}))
	c.fetch(ctx, dir+"metrics.txt", from, c.Timeout, metrics(node.ID))
	c.archive.add(dir+"goroutine.pprof", goroutines, err)
	c.fetch(ctx, dir+"heap.pprof", from, c.Timeout, profile(node.ID, "heap", 0))
	if c.CPUProfile > 0 {
		c.fetch(ctx, dir+"cpu.pprof", from, c.Timeout+c.CPUProfile, profile(node.ID, "cpu", c.CPUProfile))
	}
}

// fetch adds a file to the archive, or the reason why it is missing.
func (c collector) fetch(ctx context.Context, name string, addresses []string, timeout time.Duration, read source) {
	data, err := c.ask(ctx, addresses, timeout, read)
	c.archive.add(name, data, err)
}

// ask reads from the first of the addresses at which a node responds.
func (c collector) ask(ctx context.Context, addresses []string, timeout time.Duration, read source) ([]byte, error) {
	var failures error
	for _, address := range addresses {
		var data []byte
		run := c.Route(address).Within(timeout)
		err := run(ctx, func(ctx context.Context, conn admin.Conn) (err error) {
			data, err = read(ctx, conn)
			return err
		})
		if admin.Reached(err) {
			return data, err
		}
		failures = errors.Join(failures, err)
	}
	return nil, failures
}

// message is the redacted response to a request, as JSON.
func message[Request any, Response proto.Message](method admin.Method[Request, Response], req Request) source {
	return func(ctx context.Context, conn admin.Conn) ([]byte, error) {
		resp, err := method(conn, ctx, req)
		if err == nil {
			err = redact(resp)
		}
		if err != nil {
			return nil, err
		}
		return protojson.MarshalOptions{UseProtoNames: true, Multiline: true}.Marshal(resp)
	}
}

func metrics(node string) source {
	return func(ctx context.Context, conn admin.Conn) ([]byte, error) {
		resp, err := conn.ReadMetrics(ctx, &adminv1.ReadMetricsRequest{Node: node})
		if err != nil {
			return nil, err
		}
		text, err := gzip.NewReader(bytes.NewReader(resp.GetGzippedText()))
		if err != nil {
			return nil, err
		}
		return bounded.ReadAll(text, maxMetricsBytes)
	}
}

func profile(node, name string, d time.Duration) source {
	return func(ctx context.Context, conn admin.Conn) ([]byte, error) {
		resp, err := conn.ReadProfile(ctx, &adminv1.ReadProfileRequest{Node: node, Name: name, DurationUs: uint64(d.Microseconds())})
		return resp.GetProfile(), err
	}
}
