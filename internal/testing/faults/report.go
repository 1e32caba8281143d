package faults

// Report is how things stand at a node.
type Report struct {
	// Faults are those that hold.
	Faults Set `json:"faults"`
	// Struck counts since the process began.
	Struck Struck `json:"struck"`
	// Failpoints are all places that CrashAt can name, with how often the node came
	// there.
	Failpoints map[string]int `json:"failpoints"`
	// Connections are those that this node has dialled and not closed, by address.
	Connections map[string]int `json:"connections"`
	// WallMicros is the node's wall clock, in microseconds since the Unix epoch.
	WallMicros uint64 `json:"wall_micros"`
}

// Struck says how often each kind of fault really struck.
type Struck struct {
	BytesHeldOut       int64 `json:"bytes_held_out"` // that waited for the end of a hold
	BytesHeldIn        int64 `json:"bytes_held_in"`
	DialsHeld          int64 `json:"dials_held"`
	BytesDelayed       int64 `json:"bytes_delayed"` // by delay_ms or rate_kib
	DatagramsDropped   int64 `json:"datagrams_dropped"`
	MessagesDropped    int64 `json:"messages_dropped"`
	MessagesDuplicated int64 `json:"messages_duplicated"`
	MessagesLate       int64 `json:"messages_late"`
	ConnectionsReset   int64 `json:"connections_reset"`
	SyncsFailed        int64 `json:"syncs_failed"`
	SyncsHung          int64 `json:"syncs_hung"`
	SyncsSlowed        int64 `json:"syncs_slowed"`
	WritesFailed       int64 `json:"writes_failed"`
	WritesRefused      int64 `json:"writes_refused"` // for want of space
	ReadsFlipped       int64 `json:"reads_flipped"`
	ClockJumps         int64 `json:"clock_jumps"`
	ClockRateChanges   int64 `json:"clock_rate_changes"`
	AppliesStalled     int64 `json:"applies_stalled"`
	LogWritesBlocked   int64 `json:"log_writes_blocked"`
	LogLinesDropped    int64 `json:"log_lines_dropped"` // blocked or not: nobody took them in time
}

// Failure is the body of an answer other than 200.
type Failure struct {
	Error string `json:"error"`
}
