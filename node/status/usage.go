package status

import (
	"context"
	"runtime"

	"golang.org/x/sys/unix"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
)

// usage returns what the process uses.
func (rep *Reporter) usage() *adminv1.NodeUsage {
	u := &adminv1.NodeUsage{Connections: uint32(rep.o.Mux.OpenClients()), Watches: uint32(rep.o.KV.OpenWatches())}
	for _, port := range rep.o.Ports.Connections() {
		u.Connections += uint32(port.Open)
	}
	if rep.o.Usage != nil {
		_, memory := rep.o.Usage()
		u.CpuCores, u.CpuLimit = rep.o.BusyCores(), uint32(runtime.GOMAXPROCS(0))
		u.MemoryBytes, u.MemoryLimitBytes, u.CpuQuota = memory, rep.o.Memory, rep.o.CPUQuota()
	}
	return u
}

func (rep *Reporter) uptimeMicros() uint64 {
	return uint64(max(0, (rep.o.Clock.Mono() - rep.o.StartedAt).Microseconds()))
}

// Counters implements adminv1.AdminServer.
func (rep *Reporter) Counters(context.Context, *adminv1.CountersRequest) (*adminv1.CountersResponse, error) {
	kv := rep.o.KV.Counters()
	resp := &adminv1.CountersResponse{
		FramesIn: kv.Frames, Operations: kv.Operations, Writes: kv.Writes, Reads: kv.Reads, Overloaded: kv.Overloaded,
		CpuUs: cpuMicros(), UptimeUs: rep.uptimeMicros(), PeerMessages: rep.o.Network.MessagesSent(),
	}
	store := rep.o.Store
	c := store.Counters()
	resp.EntriesProposed, resp.WritesProposed = c.EntriesProposed, c.WritesProposed
	resp.LogSyncs, resp.LogEntriesSynced, resp.LogBytesSynced = c.LogSyncs, c.LogEntries, c.LogBytes
	resp.ReadRounds, resp.ReadsConfirmed = c.ReadRounds, c.ReadsConfirmed
	resp.ElectionsWon = c.ElectionsWon
	resp.Overloaded += c.Overloaded
	return resp, nil
}

// cpuMicros is the processor time this process has used.
func cpuMicros() uint64 {
	var u unix.Rusage
	if err := unix.Getrusage(unix.RUSAGE_SELF, &u); err != nil {
		return 0 // cannot fail for the own process; a counter is not worth more
	}
	return uint64(u.Utime.Nano()+u.Stime.Nano()) / 1000
}
