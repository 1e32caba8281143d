package blocking

// ageHeap implements heap.Interface with the oldest entry first (BL1). A list would be slow, because tickets
// arrive in any order after a failover, and the oldest returns whenever a plain pop has taken its element.
type ageHeap []*entry

func (h ageHeap) Len() int           { return len(h) }
func (h ageHeap) Less(i, j int) bool { return h[i].since.Before(h[j].since) }

func (h ageHeap) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].place, h[j].place = i, j
}

func (h *ageHeap) Push(x any) {
	e := x.(*entry)
	e.place, *h = len(*h), append(*h, e)
}

func (h *ageHeap) Pop() any {
	last := len(*h) - 1
	e := (*h)[last]
	(*h)[last], *h = nil, (*h)[:last]
	return e
}
