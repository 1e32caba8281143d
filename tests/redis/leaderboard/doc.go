// Package leaderboard measures ranks in a large sorted set on three real nodes. It needs a quiet machine:
//
//	go -C tests/redis test -v -timeout 30m ./leaderboard -members 2000000
package leaderboard
