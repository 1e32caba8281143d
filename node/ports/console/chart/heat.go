package chart

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/ringfort/ringfort/shardmap"
)

// shades is the number of steps from cold to hot. Each stands for twice the load of the one before.
const shades = 8

// Heat is a map of the load on each range of slots over time. Slot 0 is at the top.
type Heat struct {
	XTicks, YTicks []string
	// Shades has one path for each step of the scale, from cold to hot. It is empty without traffic.
	Shades    []string
	Low, High string // the ends of the scale
	// The slots of the hottest cell.
	HottestFrom, HottestTo int
}

// NewHeat draws columns of rates, each of which starts at its time on the axis and lasts for interval.
func NewHeat(axis TimeAxis, interval time.Duration, columns [][]float32, format func(float64) string) Heat {
	h := Heat{XTicks: axis.ticks(), YTicks: []string{"0", "4096", "8192", "12288", "16383"}}
	var peak float64
	visible := func(i int) bool { return axis.x(axis.Times[i].Add(interval)) > 0 && len(columns[i]) > 0 }
	for i, rates := range columns {
		if visible(i) && float64(slices.Max(rates)) > peak {
			row, slots := slices.Index(rates, slices.Max(rates)), shardmap.Slots/len(rates)
			peak, h.HottestFrom, h.HottestTo = float64(rates[row]), row*slots, (row+1)*slots-1
		}
	}
	if peak == 0 {
		return h
	}
	h.Low, h.High = format(peak/(1<<shades)), format(peak)
	var paths [shades]strings.Builder
	for i, rates := range columns {
		if visible(i) {
			drawColumn(&paths, max(axis.x(axis.Times[i]), 0), min(axis.x(axis.Times[i].Add(interval)), width), rates, peak)
		}
	}
	for i := range paths {
		h.Shades = append(h.Shades, paths[i].String())
	}
	return h
}

// drawColumn merges neighbouring cells of the same shade.
func drawColumn(paths *[shades]strings.Builder, left, right float64, rates []float32, peak float64) {
	shadeOf := func(row int) int {
		if rates[row] <= 0 {
			return -1
		}
		return max(shades-1-int(math.Log2(peak/float64(rates[row]))), 0)
	}
	y := func(row int) float64 { return height * float64(row) / float64(len(rates)) }
	for from, to := 0, 0; from < len(rates); from = to {
		shade := shadeOf(from)
		for to < len(rates) && shadeOf(to) == shade {
			to++
		}
		if shade >= 0 {
			fmt.Fprintf(&paths[shade], "M%.0f %.1fH%.0fV%.1fH%.0fz", left, y(from), right, y(to), left)
		}
	}
}
