package role

var (
	SameVoters = sameVoters
	VotersOf   = votersOf
)
