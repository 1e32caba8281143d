package workload

import (
	"fmt"
	"strconv"
	"strings"
)

// Op is a kind of operation.
type Op int

// The operations.
const (
	Get Op = iota
	Put
	// ReadModifyWrite is a get and then an unconditional put of the same key. As
	// in YCSB, the pair counts as one operation.
	ReadModifyWrite
)

// Mix says what callers do.
type Mix struct {
	Reads        float64      // share of the operations that are gets, from 0 to 1
	Write        Op           // what the other operations are
	Distribution Distribution // of the keys, unless the user chooses another
}

var mixes = map[string]Mix{
	"put":    {0, Put, Uniform},
	"get":    {1, Put, Uniform},
	"ycsb-a": {0.5, Put, Zipfian},
	"ycsb-b": {0.95, Put, Zipfian},
	"ycsb-c": {1, Put, Zipfian},
	"ycsb-f": {0.5, ReadModifyWrite, Zipfian},
}

// ParseMix accepts put, get, the percentages of gets and puts such as 95/5, and
// ycsb-a, ycsb-b, ycsb-c and ycsb-f, or just their letters.
func ParseMix(name string) (Mix, error) {
	for _, prefix := range []string{"", "ycsb-"} {
		if mix, ok := mixes[prefix+strings.ToLower(name)]; ok {
			return mix, nil
		}
	}
	left, right, _ := strings.Cut(name, "/")
	gets, errGets := strconv.ParseUint(left, 10, 8)
	puts, errPuts := strconv.ParseUint(right, 10, 8)
	if errGets != nil || errPuts != nil || gets+puts != 100 {
		return Mix{}, fmt.Errorf("%q is not put, get, ycsb-a, ycsb-b, ycsb-c, ycsb-f or percentages such as 95/5", name)
	}
	return Mix{float64(gets) / 100, Put, Uniform}, nil
}

// NeedsKeys reports whether the mix reads, so that the keys must exist beforehand.
func (m Mix) NeedsKeys() bool { return m.Reads > 0 || m.Write == ReadModifyWrite }
