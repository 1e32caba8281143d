// Package services tests delete jobs, history purges and cluster settings, and checks the alerts
// and dashboards against the metrics of running nodes.
//
// The tests run real nodes in one process and in virtual time; see package nodetest.
package services
