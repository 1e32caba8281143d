// Package traffic records what a node is busy with: the request rates of its shards, its hot keys and
// slots, and an hour of throughput, latency and disk usage. It also merges the reports of several nodes.
//
// A [Recorder] counts the keys of each shard exactly, and takes a random sample of about a thousand of
// them per second, whatever the load. Hot keys and slots are those that occur in the samples of the last
// ten seconds more often than chance explains. Once a second the recorder closes the current period and
// adds it to the history. After a second without traffic it stops its timer until the next request, and
// the intervals in between are filled in when somebody reads them.
//
// A few of each period's picks are also kept with the slots of their transactions. The controller
// estimates the cost of a layout from those.
//
// A [Replicator] makes the history outlive its process. The nodes form a ring, and after each interval
// every node fetches the new points of its two neighbors, so its cost does not depend on the size of the
// cluster. A history belongs to a run, which is one process of a node. The cluster's history counts each
// run once: from the node itself if it answers, and otherwise from the newest copy.
//
// Everything is kept in memory, and the amount does not depend on the number or the length of the keys.
package traffic
