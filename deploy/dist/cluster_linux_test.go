package main

import "fmt"

// endpoints are the addresses of the nodes n1 to n3.
const endpoints = "127.0.0.1:7401,127.0.0.1:7402,127.0.0.1:7403"

// keys is how many keys a test writes, so that they fall into several shards.
const keys = 8

func writeKeys(kvctl tool, value string) {
	kvctl.t.Helper()
	for i := range keys {
		kvctl.run("--endpoints", endpoints, "put", fmt.Sprint("key", i), value)
	}
}

// checkCluster waits until the cluster is healthy, and checks the keys and all their replicas.
func checkCluster(kvctl tool, want string) {
	kvctl.t.Helper()
	kvctl.await("cluster", "status", "--check")
	for i := range keys {
		if got := kvctl.run("get", fmt.Sprint("key", i), "-o", "raw"); got != want {
			kvctl.t.Errorf("key%d is %q, want %q", i, got, want)
		}
	}
	kvctl.run("cluster", "verify")
}
