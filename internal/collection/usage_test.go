package collection

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/ringfort/ringfort/internal/testing/testtier"
)

// wantUsage compares the estimate with what is stored.
func (s *stored) wantUsage(t *testing.T, maxSteps int) {
	t.Helper()
	actual := int64(len(s.head.Encode()))
	for key, value := range s.records {
		actual += int64(len(key) + len(value))
	}
	reply, _, cost := s.run(t, UsageCommand())
	if reply.Int > 2*actual || reply.Int < actual/2 || cost.Steps > maxSteps {
		t.Errorf("%d bytes are estimated as %d, in %d steps", actual, reply.Int, cost.Steps)
	}
}

// ofSizes returns a collection whose elements have about the given sizes, in order.
func ofSizes(t *testing.T, kind Type, count int, size func(i int) int) (s stored) {
	patch := Patch{Type: kind}
	for i := range count {
		data := append(fmt.Appendf(nil, "%05d", i), bytes.Repeat([]byte("x"), size(i))...)
		patch.Elements = append(patch.Elements, [...]Element{
			Hash:      {Name: data[:5], Value: data},
			List:      {Name: positionName(1<<40 + uint64(i*i)), Value: data},
			Set:       {Name: data},
			SortedSet: {Name: data, Value: ScoreValue(float64(i * i))},
			Stream:    {Name: StreamID{Millis: uint64(1 + i*i)}.Name(), Value: FieldsValue([][]byte{{'f'}, data})},
		}[kind])
	}
	for page := range patch.Pages() {
		cmd := page.Command()
		cmd.Rules = Rules5
		s.run(t, cmd)
	}
	return s
}

func TestUsageIsWithinAFactorOfTwo(t *testing.T) {
	testtier.Require(t, testtier.Gate)
	between := func(from, to, size int) func(int) int {
		return func(i int) int {
			if from <= i && i < to {
				return size
			}
			return 0
		}
	}
	for _, c := range []struct {
		name            string
		count, maxSteps int
		size            func(i int) int
	}{
		{"tiny", 3, 20, between(0, 0, 0)},
		{"many", 6000, 5000, between(0, 0, 0)},
		{"one outlier", 1000, 6000, between(777, 778, 1<<20)},
		{"large in the middle", 3000, 10_000, between(1200, 1500, 2000)},
		{"every 32nd is large", 2048, 10_000, func(i int) int { return i % 32 / 31 * 5000 }},
		{"all large", 70, MaxSteps / 5, between(0, 70, 256<<10)},
	} {
		for kind := Hash; kind <= Stream; kind++ {
			t.Run(c.name+"/"+kind.String(), func(t *testing.T) {
				s := ofSizes(t, kind, c.count, c.size)
				s.wantUsage(t, c.maxSteps)
			})
		}
	}
}

func TestUsageIncludesPendingEntries(t *testing.T) {
	s := streamWithGroup(t, 500, 1)
	s.mustRun(t, "read g a 500")
	s.wantUsage(t, 1000)
}
