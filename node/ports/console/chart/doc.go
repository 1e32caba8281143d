// Package chart computes the geometry of the console's drawings: line charts, the heat map and the hash
// ring. Its results are path data and labels, which the console's templates put into SVG.
//
// The size of a drawing does not grow much with the cluster: everything of one style is one path.
package chart
