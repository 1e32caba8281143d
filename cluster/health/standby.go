package health

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/shardmap"
)

// Standby is a cluster's role in disaster recovery. Its JSON form is the output of kvctl standby.
type Standby struct {
	// State is primary, loading, following, stopped, promoting, promoted, demoting, demoted, resuming or
	// replaced. It is standby if no node that knows more has answered.
	State     string `json:"state"`
	Source    string `json:"source_cluster_id,omitempty"`
	Successor string `json:"successor_cluster_id,omitempty"`
	Location  string `json:"location,omitempty"`
	// LoadedPercent is set while the first backup is being loaded.
	LoadedPercent uint32    `json:"loaded_percent,omitempty"`
	CompleteUntil time.Time `json:"complete_until,omitzero"`
	Lag           float64   `json:"lag_s,omitempty"`
	// Final says that the cluster has every write that its demoted primary has acknowledged.
	Final      bool      `json:"final"`
	PromotedAt time.Time `json:"promoted_at,omitzero"`
	Rehearsal  bool      `json:"rehearsal,omitempty"`
	// Limitation is why the location cannot decide between the sites.
	Limitation string `json:"limitation,omitempty"`
	// Caveats say what the promotion has overridden or left undone, or could not guarantee.
	Caveats  []string  `json:"caveats,omitempty"`
	Problems []Problem `json:"problems"`
}

const notAnnounced = "the old primary has not been told that it is replaced, because its location cannot be written: keep it stopped"

// StandbyOf describes a status, which may be nil.
func StandbyOf(status *adminv1.StandbyStatus) *Standby {
	site, promotion := status.GetSite(), status.GetPromotion()
	s := &Standby{
		State: standbyState(status), Source: site.GetSource(), Successor: site.GetSuccessor(), Location: status.GetLocation(),
		LoadedPercent: status.GetLoadedSlots() * 100 / shardmap.Slots, CompleteUntil: timeOrZero(status.GetCompleteUntilUs()),
		Lag: seconds(uint64(status.GetLagUs())), Final: status.GetFinal(),
		PromotedAt: timeOrZero(promotion.GetUnixUs()), Rehearsal: promotion.GetRehearsal(), Problems: []Problem{},
	}
	s.Caveats = append(s.Caveats, promotion.GetWarnings()...)
	if s.State == "promoted" && !s.Rehearsal && !promotion.GetAnnounced() {
		s.Caveats = append(s.Caveats, notAnnounced)
	}
	if s.Limitation = status.GetLimitation(); s.Limitation != "" {
		s.Caveats = append(s.Caveats, s.limited().What+"; "+s.limited().Hint)
	}
	if p := s.problem(status); p.Code != "" {
		p.Severity = p.Code.Severity()
		s.Problems = append(s.Problems, p)
	}
	return s
}

// limited is not among the Problems, which make kvctl standby status fail, because such a standby still works.
func (s *Standby) limited() Problem {
	return Problem{Code: StandbyLocationLimited, Severity: Warning, What: "a promotion could leave two primaries, because " + s.Limitation,
		Hint: "grant that permission, or use a store with conditional writes"}
}

func standbyState(status *adminv1.StandbyStatus) string {
	switch role := shardmap.SiteRole(status.GetSite().GetRole()); {
	case role == shardmap.Primary && status.GetPromotion() != nil:
		return "promoted"
	case role != shardmap.Standby || status.GetVersion() == 0:
		return string(cmp.Or(role, "primary"))
	case status.GetPromotion() != nil:
		return "promoting"
	case status.GetProblem() != "":
		return "stopped"
	case status.GetLoading() != "":
		return "loading"
	}
	return "following"
}

func (s *Standby) problem(status *adminv1.StandbyStatus) Problem {
	switch s.State {
	case "stopped":
		return Problem{Code: StandbyStopped, What: "the standby has stopped following: " + status.GetProblem(),
			Hint: "it resumes when the cause is removed; if changes are lost for good, run kvctl standby reload"}
	case "replaced":
		return Problem{Code: ClusterReplaced, What: "this cluster has been replaced by its standby, cluster " + s.Successor + ", and refuses clients",
			Hint: "move applications to that cluster; to return to this site, create a new standby here"}
	case "demoting", "demoted", "resuming":
		return Problem{Code: ClusterDemoted, What: "this cluster is " + s.State + ", and refuses clients",
			Hint: "run kvctl standby promote on its standby, or kvctl standby demote --cancel here"}
	case "loading":
		return Problem{Code: StandbyBehind, What: "the standby is loading backup " + status.GetLoading(), Hint: "wait; it cannot be promoted until that has finished"}
	case "standby", "promoting":
		return Problem{Code: StandbyBehind, What: "the standby is waiting for its shards", Hint: "if this lasts, resolve the other problems in kvctl cluster status"}
	}
	if status.GetLagUs() > status.GetMaxLagUs() {
		return Problem{Code: StandbyBehind, What: "the standby is " + s.lag() + " behind",
			Hint: "run kvctl backup schedule show on the primary, and check the speed of the location; if the primary is lost, run kvctl standby promote"}
	}
	return Problem{}
}

func (s *Standby) lag() string {
	return time.Duration(s.Lag * float64(time.Second)).Round(100 * time.Millisecond).String()
}

// String summarizes the role in one line.
func (s *Standby) String() string {
	until := s.CompleteUntil.Format("2006-01-02T15:04:05.000Z")
	data := "the data is complete until " + until
	if s.State == "promoted" {
		data = "it has all writes of the old primary until " + until
	}
	if s.Final {
		data = "it has every write that the demoted primary acknowledged"
	} else if s.CompleteUntil.IsZero() {
		data = "the data is not complete up to any known time"
	}
	if slices.Contains(s.Caveats, notAnnounced) {
		data += "; the old primary may still accept writes"
	}
	switch {
	case s.State == "loading":
		return fmt.Sprintf("standby of %s, loading its first backup (%d %%)", s.Location, s.LoadedPercent)
	case s.Location != "" && (s.State == "following" || s.State == "stopped"):
		return fmt.Sprintf("standby of %s, %s with a lag of %s; %s", s.Location, s.State, s.lag(), data)
	case s.State == "promoted" && s.Rehearsal:
		return fmt.Sprintf("promoted as a rehearsal at %s; %s", s.PromotedAt.Format(time.RFC3339), data)
	case s.State == "promoted":
		return fmt.Sprintf("primary, promoted at %s; %s", s.PromotedAt.Format(time.RFC3339), data)
	}
	return s.State
}

func (s *Report) standbyProblems() []Problem {
	if s.Standby == nil {
		return nil
	}
	if s.Standby.Limitation != "" {
		return append(slices.Clone(s.Standby.Problems), s.Standby.limited())
	}
	return s.Standby.Problems
}
