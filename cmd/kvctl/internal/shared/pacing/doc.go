// Package pacing tells restores and imports how busy other clients keep the cluster, so that they can
// yield to them. Package bulk has the policy.
package pacing
