package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/ringfort/ringfort/tests/harness"
)

const pollInterval = 250 * time.Millisecond

// kubelet runs the pods of all workers.
type kubelet struct {
	*controlPlane
	images map[string]string // the directory of each image's programs

	mu        sync.Mutex
	sandboxes []*sandbox // oldest first, including those that have ended
	isolated  string     // a new pod with this name cannot reach the others
}

func startKubelet(api *controlPlane, images map[string]string) *kubelet {
	k := &kubelet{controlPlane: api, images: images}
	var running sync.WaitGroup
	running.Go(func() {
		for harness.Pause(k.t.Context(), pollInterval) {
			var list struct{ Items []pod }
			k.check(k.call("GET", "/api/v1/pods?fieldSelector=spec.nodeName!=", nil, &list))
			k.sync(list.Items, &running)
		}
	})
	k.t.Cleanup(func() {
		running.Wait()
		for _, s := range k.sandboxes {
			if log, err := os.ReadFile(s.logFile()); err == nil && k.t.Failed() && s == k.sandbox(s.Metadata.Name) {
				k.t.Logf("the end of the log of %s:\n%s", s.Metadata.Name, tail(string(log)))
			}
		}
	})
	return k
}

// check reports an error, unless the test is over or the object has been deleted.
func (k *kubelet) check(err error) {
	k.t.Helper()
	if e, ok := errors.AsType[*apiError](err); ok && e.status == http.StatusNotFound {
		return
	}
	if err != nil && k.t.Context().Err() == nil {
		k.t.Error(err)
	}
}

// sync starts the pods that are new, and stops those that are deleted.
func (k *kubelet) sync(pods []pod, running *sync.WaitGroup) {
	k.mu.Lock()
	defer k.mu.Unlock()
	wanted := map[string]bool{}
	for _, p := range pods {
		wanted[p.Metadata.UID] = p.Metadata.DeletionTimestamp == ""
		if slices.ContainsFunc(k.sandboxes, func(s *sandbox) bool { return s.Metadata.UID == p.Metadata.UID }) {
			continue
		}
		s, isolated := newSandbox(k.controlPlane, p), p.Metadata.Name == k.isolated
		ctx, cancel := context.WithCancel(k.t.Context())
		s.delete, k.sandboxes = cancel, append(k.sandboxes, s)
		running.Go(func() { k.runPod(ctx, s, isolated) })
	}
	for _, s := range k.sandboxes {
		if !wanted[s.Metadata.UID] {
			s.delete()
		}
	}
}

// sandbox returns the newest sandbox of a pod or a Job, or nil.
func (k *kubelet) sandbox(name string) *sandbox {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, s := range slices.Backward(k.sandboxes) {
		if s.Metadata.Name == name || s.Metadata.Labels["job-name"] == name {
			return s
		}
	}
	return nil
}

func (k *kubelet) isolateNext(name string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.isolated = name
}

// runPod runs a pod until it is deleted. A pod with an unknown image stays pending.
func (k *kubelet) runPod(ctx context.Context, s *sandbox, isolated bool) {
	if programs, known := k.images[s.Image]; known {
		k.check(s.create(programs))
		if !isolated {
			k.check(s.connect())
		}
		phase := k.runWithRestarts(ctx, s)
		k.check(s.release())
		if ctx.Err() == nil {
			k.report(s, phase, false)
			return // The API server deletes a finished pod without the kubelet.
		}
	}
	<-ctx.Done()
	k.check(k.call("DELETE", s.path("pods", s.Metadata.Name), object{"gracePeriodSeconds": 0, "preconditions": object{"uid": s.Metadata.UID}}, nil))
}

// runWithRestarts follows the restart policy, and returns the pod's final phase.
func (k *kubelet) runWithRestarts(ctx context.Context, s *sandbox) string {
	for {
		k.report(s, "Running", false)
		err := k.runContainer(ctx, s)
		if err == nil && s.Spec.RestartPolicy != "Always" {
			return "Succeeded"
		}
		if s.Spec.RestartPolicy == "Never" || !harness.Pause(ctx, time.Second) {
			return "Failed"
		}
	}
}

func (k *kubelet) runContainer(ctx context.Context, s *sandbox) error {
	log, err := os.OpenFile(s.logFile(), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	defer log.Close()
	var probing sync.WaitGroup
	defer probing.Wait()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	probing.Go(func() { k.runProbes(ctx, s) })

	cmd := s.command(ctx, s.commandLine()...)
	cmd.Stdout, cmd.Stderr = log, log
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	cmd.WaitDelay = seconds(s.Spec.TerminationGracePeriodSeconds)
	return cmd.Run()
}

// runProbes reports the pod's readiness. No scenario gives a reason to kill a node, so a probe that
// would do so fails the test.
func (k *kubelet) runProbes(ctx context.Context, s *sandbox) {
	for ok := range s.verdicts(ctx, s.StartupProbe) {
		if ok {
			break
		}
		k.t.Errorf("the startup probe of %s has failed", s.Metadata.Name)
	}
	var liveness sync.WaitGroup
	defer liveness.Wait()
	liveness.Go(func() {
		for ok := range s.verdicts(ctx, s.LivenessProbe) {
			if !ok {
				k.t.Errorf("the liveness probe of %s has failed", s.Metadata.Name)
			}
		}
	})
	for ok := range s.verdicts(ctx, s.ReadinessProbe) {
		k.report(s, "Running", ok)
	}
}

// verdicts yields true when a probe succeeds, and false when it reaches its failure threshold.
func (s *sandbox) verdicts(ctx context.Context, p *probe) func(func(bool) bool) {
	return func(yield func(bool) bool) {
		for failures := 0; p != nil; {
			ok := s.responds(ctx, *p)
			if failures++; ok {
				failures = 0
			}
			if ctx.Err() != nil || (ok || failures == p.FailureThreshold) && !yield(ok) {
				return
			}
			s.probes.Add(1)
			harness.Pause(ctx, seconds(p.PeriodSeconds))
		}
	}
}

func (s *sandbox) responds(ctx context.Context, p probe) bool {
	ctx, cancel := context.WithTimeout(ctx, seconds(p.TimeoutSeconds))
	defer cancel()
	url := fmt.Sprintf("%s://%s:%d%s", strings.ToLower(p.HTTPGet.Scheme), s.Status.PodIP, s.port(p.HTTPGet.Port), p.HTTPGet.Path)
	request, err := http.NewRequestWithContext(ctx, "GET", url, nil)
	if err != nil {
		return false
	}
	request.Close = true
	response, err := unverified.RoundTrip(request)
	if err != nil {
		return false
	}
	defer response.Body.Close()
	return response.StatusCode < 400
}

func (k *kubelet) report(s *sandbox, phase string, ready bool) {
	status := map[bool]string{true: "True", false: "False"}[ready]
	k.check(k.call("PATCH", s.path("pods", s.Metadata.Name+"/status"), object{"status": object{
		"phase": phase, "podIP": s.Status.PodIP, "conditions": []object{{"type": "Ready", "status": status}},
	}}, nil))
}

func seconds(n int) time.Duration { return time.Duration(n) * time.Second }
