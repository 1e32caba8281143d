// Package tokenbucket limits the rate of work whose cost is large or known only afterward.
//
// A [Bucket] can go into debt, which one of golang.org/x/time/rate cannot do beyond its burst. The
// package reads no clock: callers pass the time that has elapsed since an origin of their choice.
package tokenbucket
