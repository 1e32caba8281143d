package traffic

import (
	"cmp"
	"maps"
	"slices"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
)

// MergeTraffic adds up the reports of several nodes. It tests the hot keys and slots again, against the
// whole cluster: a node that serves only a few keys of a uniform load considers all of them hot.
func MergeTraffic(reports []*adminv1.TrafficResponse, limit uint32) *adminv1.TrafficResponse {
	resp := &adminv1.TrafficResponse{WindowUs: micros(window)}
	shards, keys, slots := map[uint64]*adminv1.Rate{}, map[string]*adminv1.HotKey{}, map[uint32]*adminv1.HotSlot{}
	for _, report := range reports {
		resp.Nodes = append(resp.Nodes, report.Nodes...)
		resp.SampledKeys += report.SampledKeys
		resp.SampledSlots += report.SampledSlots
		for _, s := range report.Shards {
			shards[s.Shard] = sum(shards[s.Shard], s.Rate)
		}
		for _, k := range report.Keys {
			held := keys[string(k.Key)]
			keys[string(k.Key)] = &adminv1.HotKey{
				Key: k.Key, Slot: k.Slot, Shard: k.Shard, Rate: sum(held.GetRate(), k.Rate), Samples: held.GetSamples() + k.Samples,
			}
		}
		for _, s := range report.Slots {
			held := slots[s.Slot]
			slots[s.Slot] = &adminv1.HotSlot{Slot: s.Slot, Shard: s.Shard, Rate: sum(held.GetRate(), s.Rate), Samples: held.GetSamples() + s.Samples}
		}
	}
	var total float64
	for _, id := range slices.Sorted(maps.Keys(shards)) {
		resp.Shards = append(resp.Shards, &adminv1.ShardTraffic{Shard: id, Rate: shards[id]})
		total += totalOf(shards[id])
	}
	for _, k := range keys {
		if standsOut(totalOf(k.Rate), k.Samples, total, int(resp.SampledKeys)) {
			resp.Keys = append(resp.Keys, k)
		}
	}
	for _, s := range slots {
		if standsOut(totalOf(s.Rate), s.Samples, total, int(resp.SampledSlots)) {
			resp.Slots = append(resp.Slots, s)
		}
	}
	keepBusiest(resp, limit)
	return resp
}

func sum(a, b *adminv1.Rate) *adminv1.Rate {
	return &adminv1.Rate{Reads: a.GetReads() + b.GetReads(), Writes: a.GetWrites() + b.GetWrites()}
}

// mergeHistory adds up the reports of running nodes and the copies of other runs. The first report is
// that of the node that was asked, whose clock decides where the result ends.
func mergeHistory(reports, copies []*adminv1.HistoryResponse, missing []*adminv1.MissingNode, spanMicros uint64) *adminv1.HistoryResponse {
	step := micros(pointSeconds)
	resp := &adminv1.HistoryResponse{IntervalUs: step, HeatIntervalUs: micros(heatSeconds), Missing: missing}
	first, last := commonSpan(reports)
	if resp.Heat = mergeHeat(reports, copies, last); first > last {
		return resp
	}
	oldest := last - (keptSpan(spanMicros)-1)/step*step
	for _, h := range copies {
		first, resp.Copied = min(first, max(oldest, h.Points[0].UnixUs)), append(resp.Copied, h.Run)
	}
	nodes := timelines(reports, copies, missing)
	for at := first; at <= last; at += step {
		point := &adminv1.HistoryPoint{UnixUs: at, Rate: &adminv1.Rate{}}
		var reads, writes latencies
		for _, node := range nodes {
			// A node that is down or whose clock is behind has no such point, but its disk is still in use.
			p, absent := node.at(at)
			point.DataBytes += p.GetDataBytes()
			point.LogBytes += p.GetLogBytes()
			switch {
			case p.GetUnixUs() == at:
				point.Rate = sum(point.Rate, p.Rate)
				point.Errors += p.Errors
				reads.merge(p.ReadLatency)
				writes.merge(p.WriteLatency)
			case absent && node.gap.GetToUs() == at-step:
				node.gap.ToUs = at
			case absent:
				node.gap = &adminv1.HistoryGap{NodeId: node.id, NodeName: node.name, FromUs: at - step, ToUs: at}
				resp.Gaps = append(resp.Gaps, node.gap)
			}
		}
		point.ReadLatency, point.WriteLatency = reads.summary(), writes.summary()
		resp.Points = append(resp.Points, point)
	}
	return resp
}

// commonSpan returns the times of the first and the last merged point. If there are none, first is
// after last.
func commonSpan(reports []*adminv1.HistoryResponse) (first, last uint64) {
	var ends []uint64
	var most int
	for _, report := range reports {
		if n := len(report.Points); n > 0 {
			ends, most = append(ends, report.Points[n-1].UnixUs), max(most, n)
		}
	}
	if len(ends) == 0 {
		return 1, 0
	}
	step := micros(pointSeconds)
	// Nodes answer at slightly different times. An interval that one of them has not completed yet would
	// show as a drop in throughput.
	if last = ends[0]; slices.Contains(ends, last-step) {
		last -= step
	}
	return last - uint64(most-1)*step, last
}

func mergeHeat(reports, copies []*adminv1.HistoryResponse, last uint64) []*adminv1.HeatColumn {
	columns := map[uint64]*adminv1.HeatColumn{}
	add := func(c *adminv1.HeatColumn, weight float32) {
		if columns[c.UnixUs] == nil {
			columns[c.UnixUs] = &adminv1.HeatColumn{UnixUs: c.UnixUs, Rates: make([]float32, heatRanges)}
		}
		for i, rate := range c.Rates[:min(len(c.Rates), heatRanges)] {
			columns[c.UnixUs].Rates[i] += weight * rate
		}
	}
	for _, report := range reports {
		for _, c := range report.Heat {
			add(c, 1)
		}
	}
	for _, h := range copies {
		for _, c := range h.Heat {
			// The last column of a run is an average over only the part of the interval that it saw.
			elapsed := func(now uint64) float32 { return float32(min(max(now, c.UnixUs+1)-c.UnixUs, micros(heatSeconds))) }
			add(c, min(1, elapsed(h.Run.EndUs)/elapsed(last)))
		}
	}
	return slices.SortedFunc(maps.Values(columns), func(a, b *adminv1.HeatColumn) int { return cmp.Compare(a.UnixUs, b.UnixUs) })
}
