// Package counttree is a stored B+ tree that divides an ordered set of keys into segments, and knows how
// many keys each has. It finds the segment of a key or of a rank by reading one page per level.
//
// Pages split when they are full and are deleted when they are empty, but never merge. The height is
// therefore logarithmic in the number of segments that were ever added.
//
// The pages depend only on the sequence of calls. They are part of the log format (CO1).
package counttree
