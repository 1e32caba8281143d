package inspect

import (
	"cmp"
	"fmt"

	"github.com/dustin/go-humanize"
	"github.com/dustin/go-humanize/english"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
)

const leaseClientHeader = "CLIENT\tUSER\tADDRESS\tNODE\t"

func printCache(out *output.Printer, r *adminv1.CacheLeasesResponse, complete bool) error {
	if err := out.Println(cacheHeadline(r, complete)); err != nil {
		return err
	}
	if len(r.GetPrefixes())+len(r.GetDelays()) == 0 {
		return nil
	}
	for _, t := range []struct {
		title, header string
		rows          []string
	}{
		{"Prefixes", "PREFIX\tSHARDS\tHOLDERS\tKEYS\tGRACE", output.Strings(r.GetPrefixes(), leasePrefixRow)},
		{"Holders", leaseClientHeader + "SHARDS\tKEYS\tREVOCATIONS\tSLOWEST ACK\tWAITING", output.Strings(r.GetHolders(), leaseHolderRow)},
		{"Delays in the last hour", leaseClientHeader + "DELAYS\tEXPIRED\tTOTAL\tLONGEST\tLATEST", output.Strings(r.GetDelays(), leaseDelayRow)},
		{"Nodes", "NODE\tHOLDERS\tMEMORY\tWAITING WRITES\tBLOCKED WRITES\tBLOCKED FOR", output.Strings(r.GetNodes(), leaseNodeRow)},
	} {
		if len(t.rows) == 0 {
			continue
		}
		fmt.Fprintf(out.Stdout, "\n%s:\n", t.title)
		if err := out.Table(t.header, t.rows); err != nil {
			return err
		}
	}
	if r.GetTruncated() {
		out.Note("only the first rows are shown; --limit shows up to %d", maxCacheRows)
	}
	return nil
}

func cacheHeadline(r *adminv1.CacheLeasesResponse, complete bool) string {
	var holders, waiting uint32
	for _, n := range r.GetNodes() {
		holders, waiting = holders+n.GetHolders(), waiting+n.GetWaitingWrites()
	}
	scope := ""
	if !complete {
		scope = " on the nodes that responded"
	}
	if holders == 0 && waiting == 0 {
		return "No client holds a cache lease" + scope + "."
	}
	return fmt.Sprintf("%s and %s%s.", english.Plural(int(holders), "holder", ""), english.Plural(int(waiting), "waiting write", ""), scope)
}

func leasePrefixRow(p *adminv1.LeasePrefix) string {
	keys := fmt.Sprint(p.GetKeys())
	if p.GetKeysIsUpperBound() {
		keys = "<=" + keys
	}
	return output.Fields(output.Coding{}.Printable(string(p.GetPrefix())), p.GetShards(), p.GetHolders(), keys, output.WaitOrDash(p.GetGraceUs()))
}

func leaseHolderRow(h *adminv1.LeaseHolder) string {
	return output.Fields(leaseClientCells(h.GetClient()), h.GetShards(), h.GetKeys(), h.GetRevocations(),
		output.WaitOrDash(h.GetSlowestAckUs()), output.WaitOrDash(h.GetWaitingUs()))
}

func leaseDelayRow(d *adminv1.LeaseDelay) string {
	return output.Fields(leaseClientCells(d.GetClient()), d.GetCount(), d.GetExpired(),
		output.WaitOrDash(d.GetTotalUs()), output.WaitOrDash(d.GetLongestUs()), output.Age(float64(d.GetAgeUs())/1e6)+" ago")
}

func leaseNodeRow(n *adminv1.LeaseNode) string {
	if n.GetError() != "" {
		return output.Fields(n.GetName(), "?", "?", "?", "?", "?")
	}
	memory := humanize.IBytes(n.GetMemoryBytes()) + " of " + humanize.IBytes(n.GetMemoryLimitBytes())
	return output.Fields(n.GetName(), n.GetHolders(), memory, n.GetWaitingWrites(), n.GetBlockedWrites(), output.WaitOrDash(n.GetBlockedUs()))
}

// leaseClientCells shortens the id, which only has to tell the rows of different clients apart.
func leaseClientCells(c *adminv1.LeaseClient) string {
	return output.Fields(fmt.Sprintf("%.8s", c.GetId()), cmp.Or(output.Coding{}.Printable(c.GetUser()), "-"), cmp.Or(c.GetAddress(), "-"), c.GetNodeName())
}

func cacheJSON(r *adminv1.CacheLeasesResponse, complete bool) output.Object {
	prefixes, holders, delays, nodes := []output.Object{}, []output.Object{}, []output.Object{}, []output.Object{}
	for _, p := range r.GetPrefixes() {
		prefixes = append(prefixes, output.Object{
			output.Coding{}.Field("prefix", string(p.GetPrefix())), {"shards", p.GetShards()}, {"holders", p.GetHolders()},
			{"keys", p.GetKeys()}, {"keys_is_upper_bound", p.GetKeysIsUpperBound()}, {"grace_us", p.GetGraceUs()},
		})
	}
	for _, h := range r.GetHolders() {
		holders = append(holders, append(leaseClientJSON(h.GetClient()), output.Object{
			{"shards", h.GetShards()}, {"keys", h.GetKeys()}, {"revocations", h.GetRevocations()},
			{"slowest_ack_us", h.GetSlowestAckUs()}, {"waiting_us", h.GetWaitingUs()},
		}...))
	}
	for _, d := range r.GetDelays() {
		delays = append(delays, append(leaseClientJSON(d.GetClient()), output.Object{
			{"count", d.GetCount()}, {"expired", d.GetExpired()},
			{"total_us", d.GetTotalUs()}, {"longest_us", d.GetLongestUs()}, {"age_us", d.GetAgeUs()},
		}...))
	}
	for _, n := range r.GetNodes() {
		nodes = append(nodes, output.Object{
			{"name", n.GetName()}, {"error", n.GetError()}, {"holders", n.GetHolders()},
			{"memory_bytes", n.GetMemoryBytes()}, {"memory_limit_bytes", n.GetMemoryLimitBytes()},
			{"waiting_writes", n.GetWaitingWrites()}, {"blocked_writes", n.GetBlockedWrites()}, {"blocked_us", n.GetBlockedUs()},
		})
	}
	return output.Object{
		{"enabled", r.GetEnabled()}, {"complete", complete}, {"truncated", r.GetTruncated()},
		{"prefixes", prefixes}, {"holders", holders}, {"delays", delays}, {"nodes", nodes},
	}
}

func leaseClientJSON(c *adminv1.LeaseClient) output.Object {
	return output.Object{{"client", c.GetId()}, {"user", c.GetUser()}, {"address", c.GetAddress()}, {"node", c.GetNodeName()}}
}
