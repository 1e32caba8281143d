package cli

import (
	"cmp"
	"fmt"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/dustin/go-humanize/english"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
)

const leaseClientHeader = "CLIENT\tUSER\tADDRESS\tNODE\t"

func printCache(out *Printer, r *adminv1.CacheLeasesResponse, complete bool) error {
	if err := out.println(cacheHeadline(r, complete)); err != nil {
		return err
	}
	if len(r.GetPrefixes())+len(r.GetDelays()) == 0 {
		return nil
	}
	for _, t := range []struct {
		title, header string
		rows          []string
	}{
		{"Prefixes", "PREFIX\tSHARDS\tHOLDERS\tKEYS\tGRACE", inWords(r.GetPrefixes(), leasePrefixRow)},
		{"Holders", leaseClientHeader + "SHARDS\tKEYS\tREVOCATIONS\tSLOWEST ACK\tWAITING", inWords(r.GetHolders(), leaseHolderRow)},
		{"Delays in the last hour", leaseClientHeader + "DELAYS\tEXPIRED\tTOTAL\tLONGEST\tLATEST", inWords(r.GetDelays(), leaseDelayRow)},
		{"Nodes", "NODE\tHOLDERS\tMEMORY\tWAITING WRITES\tBLOCKED WRITES\tBLOCKED FOR", inWords(r.GetNodes(), leaseNodeRow)},
	} {
		if len(t.rows) == 0 {
			continue
		}
		fmt.Fprintf(out.stdout, "\n%s:\n", t.title)
		if err := out.table(t.header, t.rows); err != nil {
			return err
		}
	}
	if r.GetTruncated() {
		out.note("only the first rows are shown; --limit shows up to %d", maxCacheRows)
	}
	return nil
}

func cacheHeadline(r *adminv1.CacheLeasesResponse, complete bool) string {
	if !r.GetEnabled() {
		return "Cache leases are disabled until kvctl cluster upgrade finish raises the cluster version to 3."
	}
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
	return fields(coding{}.shown(string(p.GetPrefix())), p.GetShards(), p.GetHolders(), keys, waitOrDash(p.GetGraceUs()))
}

func leaseHolderRow(h *adminv1.LeaseHolder) string {
	return fields(leaseClientCells(h.GetClient()), h.GetShards(), h.GetKeys(), h.GetRevocations(),
		waitOrDash(h.GetSlowestAckUs()), waitOrDash(h.GetWaitingUs()))
}

func leaseDelayRow(d *adminv1.LeaseDelay) string {
	return fields(leaseClientCells(d.GetClient()), d.GetCount(), d.GetExpired(),
		waitOrDash(d.GetTotalUs()), waitOrDash(d.GetLongestUs()), age(float64(d.GetAgeUs())/1e6)+" ago")
}

func leaseNodeRow(n *adminv1.LeaseNode) string {
	if n.GetError() != "" {
		return fields(n.GetName(), "?", "?", "?", "?", "?")
	}
	memory := humanize.IBytes(n.GetMemoryBytes()) + " of " + humanize.IBytes(n.GetMemoryLimitBytes())
	return fields(n.GetName(), n.GetHolders(), memory, n.GetWaitingWrites(), n.GetBlockedWrites(), waitOrDash(n.GetBlockedUs()))
}

// leaseClientCells shortens the id, which only has to tell the rows of different clients apart.
func leaseClientCells(c *adminv1.LeaseClient) string {
	return fields(fmt.Sprintf("%.8s", c.GetId()), cmp.Or(coding{}.shown(c.GetUser()), "-"), cmp.Or(c.GetAddress(), "-"), c.GetNodeName())
}

func waitOrDash(us uint64) string {
	switch d := time.Duration(us) * time.Microsecond; {
	case d == 0:
		return "-"
	case d >= time.Second:
		return fmt.Sprintf("%.2f s", d.Seconds())
	}
	return micros(int64(us))
}

func cacheJSON(r *adminv1.CacheLeasesResponse, complete bool) object {
	prefixes, holders, delays, nodes := []object{}, []object{}, []object{}, []object{}
	for _, p := range r.GetPrefixes() {
		prefixes = append(prefixes, object{
			coding{}.field("prefix", string(p.GetPrefix())), {"shards", p.GetShards()}, {"holders", p.GetHolders()},
			{"keys", p.GetKeys()}, {"keys_is_upper_bound", p.GetKeysIsUpperBound()}, {"grace_us", p.GetGraceUs()},
		})
	}
	for _, h := range r.GetHolders() {
		holders = append(holders, append(leaseClientJSON(h.GetClient()), object{
			{"shards", h.GetShards()}, {"keys", h.GetKeys()}, {"revocations", h.GetRevocations()},
			{"slowest_ack_us", h.GetSlowestAckUs()}, {"waiting_us", h.GetWaitingUs()},
		}...))
	}
	for _, d := range r.GetDelays() {
		delays = append(delays, append(leaseClientJSON(d.GetClient()), object{
			{"count", d.GetCount()}, {"expired", d.GetExpired()},
			{"total_us", d.GetTotalUs()}, {"longest_us", d.GetLongestUs()}, {"age_us", d.GetAgeUs()},
		}...))
	}
	for _, n := range r.GetNodes() {
		nodes = append(nodes, object{
			{"name", n.GetName()}, {"error", n.GetError()}, {"holders", n.GetHolders()},
			{"memory_bytes", n.GetMemoryBytes()}, {"memory_limit_bytes", n.GetMemoryLimitBytes()},
			{"waiting_writes", n.GetWaitingWrites()}, {"blocked_writes", n.GetBlockedWrites()}, {"blocked_us", n.GetBlockedUs()},
		})
	}
	return object{
		{"enabled", r.GetEnabled()}, {"complete", complete}, {"truncated", r.GetTruncated()},
		{"prefixes", prefixes}, {"holders", holders}, {"delays", delays}, {"nodes", nodes},
	}
}

func leaseClientJSON(c *adminv1.LeaseClient) object {
	return object{{"client", c.GetId()}, {"user", c.GetUser()}, {"address", c.GetAddress()}, {"node", c.GetNodeName()}}
}
