package etcddiff

import (
	_ "embed"
	"strings"
)

// RecordedSeed is the seed of the recorded run.
const RecordedSeed = 1

//go:embed digests.txt
var digests string

// Recorded returns the digests of the first exchanges of a new etcd, for RecordedSeed.
func Recorded() []string { return strings.Fields(digests) }
