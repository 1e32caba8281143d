// Package leadermodel checks the leader leases of docs/design/reads.md by a breadth-first search of a small model:
// one key and three successive leaderships. In every reachable state, a leader that could serve a read
// under its lease must know the latest committed value.
//
// The model shares no code with the product. Each mutant breaks one rule and must lead to a stale read.
// To see the shortest trace for each, run
//
//	go test -v ./tests/gate/leadermodel
//
// # Abstractions
//
//   - Time is discrete. Every holder's clock is as slow, and every successor's as fast, as the drift
//     bound allows. A pause is time that passes between two steps.
//   - An election can happen at any moment, and the old leader never hears of it. That covers late
//     and forced transfers. A leader that steps down or restarts only serves fewer reads.
//   - Raft is a committed state and an uncommitted tail, of which a new leader commits any prefix. A
//     round proves only that no later leader has been elected. Rule R1 ensures that for changing members.
//   - Each leader turns leases on and off at will, which covers nodes whose settings differ.
//   - A split also stands for the freeze of a merge: afterwards another shard may write the key.
//
// Liveness and the delay between committing and applying (R2) are not modeled.
package leadermodel
