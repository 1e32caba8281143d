// Package verify checks the stored data of a node's replicas. The [Verifier] hashes a replica at an
// agreed log index, so that it can be compared with the other members, and reads its Raft log. The
// [Inspector] finds the replicas that a damaged table affects.
package verify
