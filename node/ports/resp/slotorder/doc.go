// Package slotorder pages through a slot that has more keys than one reply to SCAN can hold.
//
// A Redis cursor is a number, so it cannot name a key. Within a slot, keys are therefore ordered by a
// hash, their rank, and a cursor is the lowest rank that has not been returned. Any node can continue
// from it, but only by reading the whole slot. One such read yields a [Window] of many pages, and a
// [Cache] keeps the unread part until the client asks for it.
//
// A window serves only the iteration that read it, because another one may have begun later and
// must see the keys that were added in between. Each cursor is drawn at random from the ranks between
// two keys, which tells iterations apart.
//
// The package has no goroutines. The mutex of a Cache is a leaf.
package slotorder
