package chart

import (
	"fmt"
	"math"
	"strings"

	"github.com/ringfort/ringfort/shardmap"
)

// The ring is drawn around the origin, in a view box from -250 to 250. It has a gap at the top, where
// the tracks are labelled.
const (
	segmentRadius = 226.0
	outerRadius   = 204.0
	innerRadius   = 84.0
	widestTrack   = 26.0
	gapWidth      = 56.0
	// A segment or a track is labelled if it has room for it.
	labelledSlots = shardmap.Slots / 48
	labelledTrack = 10.0
	labelLength   = 8
	colours       = 8
)

// Colour returns the number of a track's colour.
func Colour(track int) int { return track % colours }

// Segment is a shard on the outermost circle.
type Segment struct {
	shardmap.Arc
	ID           uint64
	Level, Title string
}

// Track is the circle of a node.
type Track struct {
	Name           string
	Down           bool
	Leads, Follows []shardmap.Arc
}

// Ring shows which nodes hold each slot. Each node has its own circle, which is thick where the node
// leads and thin where it follows, so the drawing needs no colour.
type Ring struct {
	// Labelled are the segments that are drawn one by one, and Small the paths of the others by level.
	Labelled []DrawnSegment
	Small    map[string]string
	Tracks   []DrawnTrack
}

// DrawnSegment is a segment with its path and the position of its label.
type DrawnSegment struct {
	Segment
	Path string
	X, Y int
}

// DrawnTrack is the paths of a track.
type DrawnTrack struct {
	Name, Label          string
	Down                 bool
	Colour, Y            int
	Base, Leads, Follows string
	Thick, Thin          float64 // stroke widths
}

// NewRing draws the first track outermost.
func NewRing(segments []Segment, tracks []Track) Ring {
	ring := Ring{Small: make(map[string]string)}
	small := make(map[string][]shardmap.Arc)
	for _, s := range segments {
		if s.Len() < labelledSlots {
			small[s.Level] = append(small[s.Level], s.Arc)
			continue
		}
		x, y := circle(segmentRadius).at(float64(s.From+s.To) / 2)
		ring.Labelled = append(ring.Labelled, DrawnSegment{s, circle(segmentRadius).path(s.Arc), int(x), int(y)})
	}
	for level, arcs := range small {
		ring.Small[level] = circle(segmentRadius).path(arcs...)
	}
	spacing := min((outerRadius-innerRadius)/float64(max(len(tracks), 1)), widestTrack)
	for i, t := range tracks {
		c := circle(outerRadius - spacing*(float64(i)+0.5))
		drawn := DrawnTrack{
			Name: t.Name, Down: t.Down, Colour: Colour(i), Y: -int(c), Thick: math.Round(spacing * 0.75), Thin: math.Ceil(spacing * 0.15),
			Base: c.path(shardmap.Arc{To: shardmap.Slots}), Leads: c.path(t.Leads...), Follows: c.path(t.Follows...),
		}
		if name := []rune(t.Name); spacing >= labelledTrack { // names tend to differ at the end
			if drawn.Label = t.Name; len(name) > labelLength {
				drawn.Label = "…" + string(name[len(name)-labelLength+1:])
			}
		}
		ring.Tracks = append(ring.Tracks, drawn)
	}
	return ring
}

// circle is a radius.
type circle float64

// gapAngle is the same for all circles, so that a slot lies on one ray.
var gapAngle = math.Asin(gapWidth / 2 / (innerRadius + widestTrack))

func angleOf(slot float64) float64 { return gapAngle + (2*math.Pi-2*gapAngle)*slot/shardmap.Slots }

// at returns the position of a slot, clockwise from the top.
func (c circle) at(slot float64) (x, y float64) {
	return float64(c) * math.Sin(angleOf(slot)), -float64(c) * math.Cos(angleOf(slot))
}

// path leaves a little space between shards that are wide enough, and joins the others. The arcs are in
// the order of their slots.
func (c circle) path(arcs ...shardmap.Arc) string {
	var d strings.Builder
	for i := 0; i < len(arcs); i++ {
		from, to, margin := float64(arcs[i].From), float64(arcs[i].To), 0.0
		if arcs[i].Len() >= labelledSlots/4 {
			margin = 2500 / float64(c)
		}
		for ; margin == 0 && i+1 < len(arcs) && arcs[i+1].From == arcs[i].To && arcs[i+1].Len() < labelledSlots/4; i++ {
			to = float64(arcs[i+1].To)
		}
		x0, y0 := c.at(from + margin)
		x1, y1 := c.at(to - margin)
		large := 0
		if angleOf(to-margin)-angleOf(from+margin) > math.Pi {
			large = 1
		}
		fmt.Fprintf(&d, "M%.1f %.1fA%.1f %.1[3]f 0 %d 1 %.1f %.1f", x0, y0, float64(c), large, x1, y1)
	}
	return d.String()
}
