// Package logging passes Raft's log lines to slog, and limits the lines that all replicas of a node
// would otherwise repeat many times a second.
package logging
