package metrics

import (
	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/shardmap"
)

func addStandby(b *catalog, from Sources) {
	s := section(b, "Standby",
		"The nodes with a replica of the system shard report these while the cluster is a standby.",
		func() []row[*adminv1.StandbyStatus] {
			if f, started := from.Node(); started && f.Standby.GetSite().GetRole() == string(shardmap.Standby) && f.Standby.GetVersion() != 0 {
				return []row[*adminv1.StandbyStatus]{{value: f.Standby}}
			}
			return nil
		})
	s.gauge("ringfort_standby_lag_seconds", "Time since the moment up to which the standby has all writes of its primary.",
		"It stays low while the primary is idle, and rises when its recording stops.",
		func(s *adminv1.StandbyStatus) float64 { return float64(s.GetLagUs()) / 1e6 })
	s.gauge("ringfort_standby_max_lag_seconds", "Lag above which the standby is behind.",
		"It is twice the primary's --changes-every, plus 30 seconds.",
		func(s *adminv1.StandbyStatus) float64 { return float64(s.GetMaxLagUs()) / 1e6 })
	s.gauge("ringfort_standby_stopped", "1 if a gap, a damaged file or another failure keeps the standby from following.",
		"kvctl standby status prints the cause.",
		func(s *adminv1.StandbyStatus) float64 { return truth(s.GetProblem() != "") })
	addRoleCheck(b, from)
}

func addRoleCheck(b *catalog, from Sources) {
	s := section(b, "Primary",
		"Every node reports these while the cluster has a continuous backup schedule and no successor.",
		func() []row[*adminv1.RoleCheck] {
			if f, started := from.Node(); started && f.Backups.GetRoleCheck() != nil {
				return []row[*adminv1.RoleCheck]{{value: f.Backups.RoleCheck}}
			}
			return nil
		})
	s.gauge("ringfort_primary_unconfirmed_seconds", "Time since this node or a peer last saw that the backup location names no successor.",
		"It normally stays below three seconds.",
		func(c *adminv1.RoleCheck) float64 { return float64(c.GetAgeUs()) / 1e6 })
	s.gauge("ringfort_primary_lease_expired", "1 if this node refuses clients because the primary's lease has expired.",
		"Make the backup location reachable.",
		func(c *adminv1.RoleCheck) float64 { return truth(c.GetExpired()) })
	s.gauge("ringfort_primary_lease_unsettled", "1 if this node obeys another lease than the backup location promises to standbys.",
		"Repeat kvctl standby lease.",
		func(c *adminv1.RoleCheck) float64 { return truth(c.GetLeaseUs() != c.GetPromisedUs()) })
}
