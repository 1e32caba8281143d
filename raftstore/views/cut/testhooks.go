// This file exports what tests/gate needs. Product code must not use it; see ADR 0099.

package cut

const CutIdle = cutIdle
