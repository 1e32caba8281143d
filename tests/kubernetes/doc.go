// Package kubernetes tests the Helm chart in deploy/helm, and generates deploy/kubernetes.yaml.
//
// make kubernetes runs Helm against a real API server, controller manager and scheduler. The tests
// take the place of the kubelet and the cluster's DNS: they run each pod as a process with its own
// network namespace and root directory, and report the results of its probes. They need root, and
// create network, mount and PID namespaces for themselves, so that nothing reaches or outlives them.
//
// The API server stores its objects in an etcd namespace, on three nodes outside the chart.
//
// A plain go test only checks that the manifest is up to date, which needs no other program.
package kubernetes
