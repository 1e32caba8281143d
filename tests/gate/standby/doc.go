// Package standby tests standby clusters, failovers and planned switches, on the pairs of clusters
// that package sites starts.
package standby
