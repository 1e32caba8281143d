package keys

import (
	"fmt"
	"strings"
	"time"

	"github.com/dustin/go-humanize/english"
	"github.com/spf13/cobra"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
)

const explainHelp = `--explain prints the route of the request and the time of each stage on standard error, also if the
request fails. With -o json, a successful request has an explain field instead, with slot, shard,
node, node_name, served_by, attempts, total_us, client_us, network_us and stages (total_us, queue_us,
lease_us, sync_us, quorum_us, apply_us; null if the node reports none). hold_us is the part of
queue_us that a write spent waiting for readers of its range. See docs/operate/monitoring.md.`

// explainFlag is --explain, and what the request has found out for it.
type explainFlag struct {
	wanted bool
	found  client.Explanation
}

func (f *explainFlag) register(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&f.wanted, "explain", false, "show the route of the request and where its time went")
}

// explain reports on a request that has ended with err. It prints the explanation, or returns it as
// members for the JSON result if there will be one.
func explain(out *output.Printer, f *explainFlag, write bool, err error) output.Object {
	switch {
	case !f.wanted:
	case err == nil && out.WantsJSON():
		return output.Object{{"explain", explanationJSON(f.found)}}
	case f.found.Total > 0 || f.found.Attempts > 0: // otherwise the client rejected it as invalid
		out.Note("%s", explanationText(f.found, write))
	}
	return nil
}

// outsideNode divides the time that was not spent on the node. Without stages, network includes the node.
func outsideNode(e client.Explanation) (inClient, network time.Duration) {
	network = e.RoundTrip
	if e.Stages != nil {
		network = max(network-e.Stages.Total(), 0)
	}
	return max(e.Total-e.RoundTrip, 0), network
}

func explanationJSON(e client.Explanation) output.Object {
	var stages any
	if e.Stages != nil {
		stages = output.StagesJSON(*e.Stages)
	}
	inClient, network := outsideNode(e)
	return output.Object{
		{"slot", e.Slot}, {"shard", e.Shard}, {"node", e.Node}, {"node_name", e.NodeName}, {"served_by", e.By.String()},
		{"attempts", e.Attempts}, {"total_us", e.Total.Microseconds()}, {"client_us", inClient.Microseconds()},
		{"network_us", network.Microseconds()}, {"stages", stages}, {"hold_us", e.Hold.Microseconds()},
	}
}

func explanationText(e client.Explanation, write bool) string {
	lines := []string{"Route: " + routeText(e), "Time:  " + durationOrDash(e.Total)}
	row := func(name string, d time.Duration, meaning string) {
		share := 100 * float64(d) / float64(max(e.Total, 1))
		lines = append(lines, fmt.Sprintf("  %-8s %10s %4.0f%%  %s", name, durationOrDash(d), share, meaning))
	}
	if e.RoundTrip == 0 {
		return strings.Join(append(lines, "No node served the request, so there are no stages; kvctl slowlog may show where it waited."), "\n")
	}
	inClient, network := outsideNode(e)
	row("client", inClient, "connecting, other attempts and pauses between them")
	if e.Stages == nil {
		row("network", network, "the round trip, including the time on the node")
		return strings.Join(append(lines, "The node reported no stages."), "\n")
	}
	row("network", network, "to the node and back")
	if s := e.Stages; write {
		row("queue", s.Queue, "waiting to be proposed")
		if e.Hold > 0 {
			row("  hold", e.Hold, "of which waiting for a reader that holds the key's range")
		}
		row("lease", s.Lease, "waiting for cache leases to be revoked")
		row("sync", s.Sync, "the leader syncing its log")
		row("quorum", s.Quorum, "waiting for a majority to have the write")
		row("apply", s.Apply, "applying the write")
	} else {
		row("queue", s.Queue, "waiting to start")
		row("quorum", s.Quorum, "waiting for a majority to confirm the leader")
		row("apply", s.Apply, "catching up and reading the value")
	}
	if e.Attempts > 2 && inClient > e.RoundTrip { // A second attempt is usually only a redirect.
		lines = append(lines, "Most of the time went to retries, not to the attempt shown; see kvctl slowlog and kvctl cluster status.")
	}
	return strings.Join(lines, "\n")
}

func routeText(e client.Explanation) string {
	parts := []string{fmt.Sprint("slot ", e.Slot)}
	if e.Shard != 0 {
		parts = append(parts, fmt.Sprint("shard ", e.Shard))
	}
	if e.Node != "" {
		parts = append(parts, "node "+output.NodeLabel(e.NodeName, e.Node))
	}
	if e.By != client.ServedUnknown {
		parts = append(parts, "served by "+e.By.String())
	}
	return strings.Join(append(parts, english.Plural(e.Attempts, "attempt", "")), ", ")
}

func durationOrDash(d time.Duration) string { return output.WaitOrDash(uint64(d.Microseconds())) }
