package kvjson

import (
	"encoding/json"
	"time"
)

// TxnResult is the result of a transaction.
type TxnResult struct {
	Succeeded     bool       `json:"succeeded"`
	FailedCompare int        `json:"failed_compare,omitempty"` // counted from 1
	Version       uint64     `json:"version"`                  // 0 if the keys are in several slots
	Results       []OpResult `json:"results"`                  // empty, but not nil, if ResultsLost is set
	ResultsLost   bool       `json:"results_lost,omitempty"`
	VersionsLost  bool       `json:"versions_lost,omitempty"`
}

// OpResult is the result of one operation. It has only the members that apply to the operation.
type OpResult struct {
	Op string `json:"op"`
	Key
	Number *int64 `json:"number,omitempty"`
	Found  *bool  `json:"found,omitempty"`
	Value
	Version  uint64 `json:"version,omitempty"`
	Expires  any    `json:"expires,omitempty"`  // a time or null
	Previous any    `json:"previous,omitempty"` // an object or null
}

// Outcome is what a shard has reported about an operation.
type Outcome struct {
	Found   bool
	Value   []byte
	Version uint64
	Expires time.Time
	Number  int64
	// WriteVersion is the version under which the operation was applied. It is set only in cross-slot
	// transactions, which may have no common version.
	WriteVersion uint64
	// PreviousValue and PreviousVersion are what a write replaced. The version is 0 if the key did not
	// exist.
	PreviousValue   []byte
	PreviousVersion uint64
}

// null makes a member appear although it has no value.
var null = json.RawMessage("null")

// Result encodes the outcome of an operation.
func (c Coding) Result(op Op, o Outcome) OpResult {
	r := OpResult{Op: op.Name, Key: c.Key(op.Key)}
	switch op.Name {
	case "put", "del":
		r.Version = o.WriteVersion
	case "add":
		r.Number, r.Version = &o.Number, o.WriteVersion
	case "get":
		if r.Found = &o.Found; o.Found {
			r.Value, r.Version, r.Expires = c.Value(o.Value), o.Version, null
			if !o.Expires.IsZero() {
				r.Expires = o.Expires.UTC()
			}
		}
	case "expire", "persist":
		if r.Found = &o.Found; o.Found {
			r.Version = o.WriteVersion
		}
	}
	switch {
	case op.Previous && o.PreviousVersion == 0:
		r.Previous = null
	case op.Previous:
		r.Previous = struct {
			Value
			Version uint64 `json:"version"`
		}{c.Value(o.PreviousValue), o.PreviousVersion}
	}
	return r
}
