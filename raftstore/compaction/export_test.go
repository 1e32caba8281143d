package compaction

const SettleTimeout = settleTimeout
