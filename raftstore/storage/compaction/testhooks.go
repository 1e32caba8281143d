// This file exports what tests/gate needs. Product code must not use it; see ADR 0099.

package compaction

const SettleTimeout = settleTimeout
