// Package sites tests disaster recovery with two clusters on the virtual clock. The simulator and the drills
// share its workload, in which a change that is skipped, repeated or divided leaves a lasting difference.
package sites
