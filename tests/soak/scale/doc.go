// Package scale tests how clusters of real processes grow and carry large datasets. The tests take
// from minutes to an hour, and run only with -scale.run. Each fails if an acknowledged write is lost.
//
//	make scale-demo        grow, shrink, heal, split and merge without a failed call
//	make scale-growth      grow from three to nine nodes, which must all lead data in time
//	make scale-saturation  saturating puts on data much larger than the cache, with an outage and a move
//	make scale-move        move a large shard while its receiver, leader and sender are killed
//	make scale-export      export ten million busy keys at one moment, in bounded memory
//	make scale-repair      measure repairs, and what clients see of them
//
// KEEP names a directory in which the nodes' files and logs stay. The saturation, move and repair tests
// reuse the data that they find there. The others need a new directory, and the demo leaves a list of
// the calls that took long in it. With UPGRADE=1 the last release forms and fills the demo's cluster.
package scale
