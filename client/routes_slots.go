package client

import (
	"slices"
	"sort"

	"github.com/ringfort/ringfort/shardmap"
)

// routeSpan is a range of slots that follow one route, which is nil if none is known.
type routeSpan struct {
	arc   shardmap.Arc
	route *route
}

// slotRoutes has the route of every slot, in ascending order. Adjacent spans have different routes.
type slotRoutes []routeSpan

func newSlotRoutes() slotRoutes { return slotRoutes{{arc: shardmap.Arc{To: shardmap.Slots}}} }

// find returns the position of the span that has a slot.
func (rs slotRoutes) find(s shardmap.Slot) int {
	return sort.Search(len(rs)-1, func(i int) bool { return rs[i].arc.To > s })
}

// update gives each slot of an arc the route that next returns for its present one.
func (rs *slotRoutes) update(arc shardmap.Arc, next func(*route) *route) {
	arc.To = min(arc.To, shardmap.Slots)
	if arc.From >= arc.To {
		return
	}
	// The neighbors are included, because they may have to be joined.
	from, to := max(rs.find(arc.From)-1, 0), min(rs.find(arc.To-1)+2, len(*rs))
	var changed slotRoutes
	for _, span := range (*rs)[from:to] {
		changed.extend(span.arc.From, min(span.arc.To, arc.From), span.route)
		changed.extend(max(span.arc.From, arc.From), min(span.arc.To, arc.To), next(span.route))
		changed.extend(max(span.arc.From, arc.To), span.arc.To, span.route)
	}
	*rs = slices.Replace(*rs, from, to, changed...)
}

// extend appends the slots that follow the last span, if there are any.
func (rs *slotRoutes) extend(from, to shardmap.Slot, r *route) {
	switch last := len(*rs) - 1; {
	case from >= to:
	case last >= 0 && (*rs)[last].route == r:
		(*rs)[last].arc.To = to
	default:
		*rs = append(*rs, routeSpan{shardmap.Arc{From: from, To: to}, r})
	}
}
