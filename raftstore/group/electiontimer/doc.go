// Package electiontimer changes the election timeout of running Raft groups without causing an
// election (docs/design/control-plane.md).
//
// The timeout decides both how often a leader sends heartbeats and how long replicas wait for them.
// Nodes learn of a change at slightly different times, so for a short transition each node sends at
// the pace of the shorter timeout and waits for the longer one.
//
// # Invariants
//
//   - CS3: while the election timeout changes, a node sends heartbeats for the shorter timeout and waits
//     for the longer one.
package electiontimer
