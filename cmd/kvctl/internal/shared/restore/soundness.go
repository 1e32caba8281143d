package restore

import (
	"fmt"
	"time"

	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/backup/restores"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
)

// This file refuses sources that are not what an operator would take them for. What only the latest time
// suffers from is accepted if the operator has typed --at latest, as the hints tell them to.

// checkSound precedes a restore that leaves no trace of where its keys came from.
func (s *Source) checkSound() error {
	fate := s.Past.Fate
	switch {
	case fate.Restoring != "":
		return &exit.Error{Code: exit.NotFound,
			Err:  fmt.Errorf("nothing was restored: cluster %s had an unfinished restore of backup %s at that time, so its data was incomplete", s.Past.ClusterID, fate.Restoring),
			Hint: "restore that backup instead, or choose a state from before that restore with --at or --id; see kvctl backup list"}
	case s.byDefault && fate.Successor != "":
		return &exit.Error{Code: exit.Conflict, Err: fmt.Errorf("nothing was restored: %w", &backup.ReplacedError{Cluster: s.Past.ClusterID, Fate: fate}),
			Hint: "use the location of that cluster; for the old data, add --at latest"}
	}
	return s.checkSpread()
}

// checkSpread refuses a default that would restore the shards to different times.
func (s *Source) checkSpread() error {
	spread := s.Past.Spread()
	if !s.byDefault || s.lostShard || spread <= usualSpread { // the recording of a lost shard always ends early
		return nil
	}
	return &exit.Error{Code: exit.Conflict,
		Err:  fmt.Errorf("nothing was restored: the recording of some shards ends %s later than that of others", spread.Round(time.Second)),
		Hint: "--at " + s.Past.Until.UTC().Format(time.RFC3339Nano) + " restores the same time in all shards, and --at latest all recorded changes"}
}

// checkOmitted follows the writes, because only they find out which changes are left out.
func (s *Source) checkOmitted(txns restores.TxnReport) error {
	back := s.wentBack(txns)
	if !s.byDefault || back <= usualWentBack {
		return nil
	}
	return &exit.Error{Code: exit.Conflict,
		Err:  fmt.Errorf("some slots went back by up to %s, because the recording lacks a part of a transaction", back.Round(time.Second)),
		Hint: "to accept that, retry with --at latest; to restore the later changes of those slots too, start again with " + partialTxnsFlag}
}
