package chart

import (
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/ringfort/ringfort/shardmap"
)

var (
	now   = time.Unix(10_000, 0)
	plain = Unit{Format: func(v float64) string { return fmt.Sprint(v) }, Least: 1}
)

func axisAt(minutesAgo ...int) TimeAxis {
	axis := TimeAxis{End: now, Span: 4 * time.Minute}
	for _, m := range minutesAgo {
		axis.Times = append(axis.Times, now.Add(-time.Duration(m)*time.Minute))
	}
	return axis
}

func TestALineHasGapsWhereThereIsNoValue(t *testing.T) {
	c := NewLines("", axisAt(4, 3, 2, 1), plain, Series{Values: []float64{0, 40, math.NaN(), 20}})
	if l := c.Lines[0]; l.Path != "M0.0 200.0 250.0 0.0h0M750.0 100.0h0" || l.Values != "0|40|–|20" || l.Latest != "20" || l.Peak != "40" {
		t.Errorf("got %+v", l)
	}
}

func TestTheAxisCoversEveryValue(t *testing.T) {
	for v := 0.001; v < 1e15; v *= 1.01 {
		for _, unit := range []Unit{plain, {Least: 1, Binary: true}} {
			if top := unit.top(v); top < v || top > 2*max(v, 1) {
				t.Fatalf("the axis for %v ends at %v", v, top)
			}
		}
	}
}

func TestTheHeatMapScalesByWhatIsVisible(t *testing.T) {
	h := NewHeat(axisAt(9, 1), time.Minute, [][]float32{{1000, 0, 0, 0}, {0, 3, 3, 8}}, plain.Format)
	if h.High != "8" || h.HottestFrom != 12288 || h.Shades[shades-1] != "M750 150.0H1000V200.0H750z" || h.Shades[shades-2] != "M750 50.0H1000V150.0H750z" {
		t.Errorf("got %+v", h)
	}
}

func TestTheRingStaysSmallWithManyShards(t *testing.T) {
	for shards, labelled := range map[int]int{1: 1, 6: 6, 1024: 0} {
		var segments []Segment
		for _, arc := range shardmap.Arcs(shards) {
			segments = append(segments, Segment{Arc: arc, Level: "good"})
		}
		ring := NewRing(segments, []Track{{Name: "a-long-node-name-7", Leads: shardmap.Arcs(shards)}})
		track := ring.Tracks[0]
		if len(ring.Labelled) != labelled || strings.Count(track.Leads, "M") != max(labelled, 1) || track.Label != "…-name-7" {
			t.Errorf("%d shards: %d labels, track %+v", shards, len(ring.Labelled), track)
		}
	}
}
