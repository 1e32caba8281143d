// This file exports what tests/gate needs. Product code must not use it; see docs/design/structure.md.

package compaction

const SettleTimeout = settleTimeout
