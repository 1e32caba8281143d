// Package lookout lets every node know whether its cluster is still the primary (docs/design/standby.md), and enforces the
// optional lease (docs/design/standby.md). It needs no quorum and no leader.
//
// A look lists a backup location, and answers the challenges and probes of standbys. A node whose look
// succeeds tells all others, which postpone their own looks. One node therefore looks while all is well, and
// any other takes over when it falls silent. A node whose look fails asks the others instead.
//
// Invariants:
//
//   - SB10: a node of a replaced cluster serves only while neither it nor a peer that it reaches can see
//     the successor in the location.
//   - For SB11 of package standby: with a lease, a node serves only within that time after the start of a look
//     that has found no successor. No delay of a request, a message or a process makes a look seem more recent.
//
// Run owns all goroutines.
package lookout
