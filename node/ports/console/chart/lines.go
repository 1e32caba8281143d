package chart

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"
)

// Line charts and the heat map have this view box, and are stretched to fit.
const width, height = 1000, 200

// TimeAxis is the horizontal axis, which ends now.
type TimeAxis struct {
	End   time.Time
	Span  time.Duration
	Times []time.Time // of the values
}

func (a TimeAxis) x(t time.Time) float64 { return width * (1 - float64(a.End.Sub(t))/float64(a.Span)) }

// Band returns the path of a rectangle that covers a period at the chart's full height.
func (a TimeAxis) Band(from, to time.Time) string {
	left := max(a.x(from), 0)
	return fmt.Sprintf("M%.1f 0H%.1fV%dH%.1fz", left, min(a.x(to), width), height, left)
}

// ticks returns evenly spaced labels, which say how long ago.
func (a TimeAxis) ticks() (labels []string) {
	steps := 4
	if a.Span <= 5*time.Minute {
		steps = 5
	}
	for i := steps; i > 0; i-- {
		labels = append(labels, fmt.Sprintf("−%.0f min", a.Span.Minutes()*float64(i)/float64(steps)))
	}
	return append(labels, "now")
}

// Unit describes the vertical axis.
type Unit struct {
	Format func(float64) string
	Least  float64 // the top of the axis while all values are lower
	Binary bool    // steps are powers of two
}

// top returns the lowest round number that is at least v, and whose half is round too.
func (u Unit) top(v float64) float64 {
	v = max(v, u.Least)
	if u.Binary {
		return math.Exp2(math.Ceil(math.Log2(v)))
	}
	decade := math.Pow(10, math.Floor(math.Log10(v)))
	factors := []float64{1, 2, 3, 4, 6, 8, 10, 20} // the last one absorbs rounding errors
	return decade * factors[slices.IndexFunc(factors, func(f float64) bool { return f*decade >= v })]
}

// Series is a value for each time of the axis. NaN leaves a gap.
type Series struct {
	Name   string
	Values []float64
}

// Lines is a line chart.
type Lines struct {
	Title  string
	YTicks []string // from the top
	XTicks []string
	Lines  []Line
	// Xs and Times describe the points to the script that shows values under the cursor. Like
	// Line.Values, they are separated by "|".
	Xs, Times string
}

// Line is one series of a chart.
type Line struct {
	Name, Path   string
	Area         string // under the path
	Latest, Peak string
	Values       string
}

// NewLines returns a chart whose vertical axis starts at zero.
func NewLines(title string, axis TimeAxis, unit Unit, all ...Series) Lines {
	peaks := make([]float64, len(all))
	for i, s := range all {
		for _, v := range s.Values {
			if v > peaks[i] {
				peaks[i] = v
			}
		}
	}
	top := unit.top(slices.Max(peaks))
	c := Lines{Title: title, YTicks: []string{unit.Format(top), unit.Format(top / 2), "0"}, XTicks: axis.ticks()}
	c.Xs = join(axis.Times, func(t time.Time) string { return fmt.Sprintf("%.1f", axis.x(t)) })
	c.Times = join(axis.Times, func(t time.Time) string { return fmt.Sprint(t.Unix()) })
	format := func(v float64) string {
		if math.IsNaN(v) {
			return "–"
		}
		return unit.Format(v)
	}
	for i, s := range all {
		line := Line{Name: s.Name, Latest: "–", Peak: format(peaks[i]), Values: join(s.Values, format)}
		if len(s.Values) > 0 {
			line.Latest = format(s.Values[len(s.Values)-1])
		}
		line.Path, line.Area = trace(axis, s.Values, top)
		c.Lines = append(c.Lines, line)
	}
	return c
}

// trace draws each run of values. A single value becomes a dot, since lines have round ends.
func trace(axis TimeAxis, values []float64, top float64) (line, area string) {
	for from := 0; from < len(values); from++ {
		var points []string
		to := from
		for ; to < len(values) && !math.IsNaN(values[to]); to++ {
			points = append(points, fmt.Sprintf("%.1f %.1f", axis.x(axis.Times[to]), height*(1-values[to]/top)))
		}
		if run := strings.Join(points, " "); to > from {
			line += "M" + run + "h0"
			area += fmt.Sprintf("M%sV%dH%.1fz", run, height, axis.x(axis.Times[from]))
		}
		from = to
	}
	return line, area
}

func join[T any](values []T, format func(T) string) string {
	texts := make([]string, len(values))
	for i, v := range values {
		texts[i] = format(v)
	}
	return strings.Join(texts, "|")
}
