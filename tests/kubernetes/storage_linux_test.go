package kubernetes

import (
	"fmt"
	"slices"
	"testing"

	"github.com/ringfort/ringfort/tests/harness"
)

// The API server keeps its objects in an etcd namespace of three other nodes, in all tests.
func TestControllersWorkThroughKillsOfStorageNodes(t *testing.T) {
	needKubernetes(t)
	const deployments = "/apis/apps/v1/namespaces/default/deployments"
	c := startControlPlane(t)
	await := func(what string, is func() bool) {
		t.Helper()
		harness.Eventually(t, what, timeout, func() bool { return harness.Pause(t.Context(), pollInterval) && is() })
	}
	scheduled := func(count int) func() bool {
		type pod struct{ Spec struct{ NodeName string } }
		return func() bool {
			var list struct{ Items []pod }
			err := c.call("GET", "/api/v1/namespaces/default/pods", nil, &list)
			return err == nil && len(list.Items) == count && !slices.Contains(list.Items, pod{})
		}
	}
	labels := object{"app": "web"}
	harness.Check(t, c.call("POST", deployments, object{"metadata": object{"name": "web"}, "spec": object{
		"selector": object{"matchLabels": labels},
		"template": object{"metadata": object{"labels": labels}, "spec": object{
			"containers":                    []object{{"name": "web", "image": "web"}},
			"terminationGracePeriodSeconds": 0, // No kubelet confirms a deletion.
		}},
	}}, nil))
	await("the first pod is scheduled", scheduled(1))

	pods := 1
	grow := func() {
		pods += 40
		await("the deployment is scaled", func() bool {
			return c.call("PATCH", deployments+"/web", object{"spec": object{"replicas": pods}}, nil) == nil
		})
	}
	grow()
	c.storage.KillEach(func(dead *harness.Node) {
		await(fmt.Sprintf("%d pods are scheduled without %s", pods, dead.Name), scheduled(pods))
		grow() // The controllers are at work when the next node dies.
	})
	await("all pods are scheduled", scheduled(pods))

	harness.Check(t, c.call("DELETE", deployments+"/web", object{}, nil))
	await("the garbage collector has deleted the pods", scheduled(0))
	c.storage.Agree()
}
