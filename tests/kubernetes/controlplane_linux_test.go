package kubernetes

import (
	"bytes"
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ringfort/ringfort/tests/harness"
)

const (
	apiServer = "https://127.0.0.1:6443"
	workers   = 6 // two in each of three zones
	volumes   = 10
	// timeout bounds every wait. It only ends a test that has failed.
	timeout = 5 * time.Minute
)

// object is a JSON object for the API server.
type object = map[string]any

// unverified accepts any certificate, as the kubelet does for probes.
var unverified = &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}

// controlPlane is the API server, the controller manager and the scheduler.
type controlPlane struct {
	storage *harness.Supervised // takes the place of etcd

	t     *testing.T
	dir   string
	token string
}

func startControlPlane(t *testing.T) *controlPlane {
	dir, err := os.MkdirTemp("", "") // It will contain mounts, which t.TempDir could not remove.
	harness.Check(t, err)
	c := &controlPlane{t: t, dir: dir, token: rand.Text()}
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	harness.Check(t, err)
	c.write("accounts.key", string(pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(key)})))
	c.write("tokens.csv", c.token+",admin,admin,system:masters\n")
	c.write("kubeconfig", fmt.Sprintf(`apiVersion: v1
kind: Config
current-context: test
contexts: [{name: test, context: {cluster: test, user: test}}]
clusters: [{name: test, cluster: {server: %q, insecure-skip-tls-verify: true}}]
users: [{name: test, user: {token: %q}}]`, apiServer, c.token))

	c.storage = harness.Supervise(t, harness.Config{Dir: t.TempDir(), FirstPort: 24301, Nodes: 3, Etcd: true})
	c.serve("kube-apiserver", "--etcd-servers="+c.storage.EtcdAddresses("http://"), "--etcd-compaction-interval=20s",
		"--bind-address=127.0.0.1", "--advertise-address="+gateway,
		"--cert-dir=.", "--token-auth-file=tokens.csv", "--authorization-mode=RBAC", "--service-cluster-ip-range=10.96.0.0/16",
		"--service-account-issuer="+apiServer, "--service-account-key-file=accounts.key", "--service-account-signing-key-file=accounts.key",
		"--disable-admission-plugins=TaintNodesByCondition,ServiceAccount", "--feature-gates=PodTopologyLabelsAdmission=true")
	harness.Eventually(t, "the API server is ready", timeout, func() bool { return c.call("GET", "/readyz", nil, nil) == nil })
	common := []string{"--kubeconfig=kubeconfig", "--leader-elect=false", "--secure-port=0"}
	c.serve("kube-scheduler", common...)
	c.serve("kube-controller-manager", append(common, "--use-service-account-credentials",
		"--controllers=*,-nodelifecycle")...) // The workers send no heartbeats.
	c.addWorkersAndVolumes()
	return c
}

func (c *controlPlane) addWorkersAndVolumes() {
	for i := range workers {
		name := fmt.Sprint("worker-", i)
		zone := fmt.Sprint("zone-", i/2)
		harness.Check(c.t, c.call("POST", "/api/v1/nodes", object{
			"metadata": object{"name": name, "labels": object{"kubernetes.io/hostname": name, "topology.kubernetes.io/zone": zone}},
			"status":   object{"capacity": object{"cpu": "8", "memory": "32Gi", "pods": "100"}},
		}, nil))
	}
	for i := range volumes {
		harness.Check(c.t, c.call("POST", "/api/v1/persistentvolumes", object{
			"metadata": object{"name": fmt.Sprint("volume-", i)},
			"spec": object{
				"capacity": object{"storage": "20Gi"}, "accessModes": []string{"ReadWriteOnce"},
				"hostPath": object{"path": filepath.Join(c.dir, fmt.Sprint("volume-", i))},
			},
		}, nil))
	}
}

// write creates a file in the test's directory and returns its path.
func (c *controlPlane) write(name, text string) string {
	path := filepath.Join(c.dir, name)
	harness.Check(c.t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

func (c *controlPlane) start(program string, args ...string) *harness.Command {
	cmd := exec.CommandContext(c.t.Context(), program, args...)
	cmd.Dir = c.dir
	return harness.Start(cmd, []string{"HOME=" + c.dir, "TMPDIR=" + c.dir, "KUBECONFIG=" + filepath.Join(c.dir, "kubeconfig")})
}

// serve runs a program until the test ends.
func (c *controlPlane) serve(program string, args ...string) {
	server := c.start(program, args...)
	c.t.Cleanup(func() {
		if r := server.Wait(); r.Code > 0 {
			c.t.Errorf("%s has failed:\n%s", program, tail(r.Stderr))
		}
	})
}

func tail(log string) string { return log[max(0, len(log)-1500):] }

// call sends a request to the API server. Both the body and the response may be nil.
func (c *controlPlane) call(method, path string, body object, response any) error {
	data, err := json.Marshal(body)
	if err != nil {
		return err
	}
	request, err := http.NewRequestWithContext(c.t.Context(), method, apiServer+path, bytes.NewReader(data))
	if err != nil {
		return err
	}
	request.Header.Set("Authorization", "Bearer "+c.token)
	if method == "PATCH" {
		request.Header.Set("Content-Type", "application/strategic-merge-patch+json")
	}
	answer, err := unverified.RoundTrip(request)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	switch data, err = io.ReadAll(answer.Body); {
	case answer.StatusCode >= 300:
		return &apiError{answer.StatusCode, strings.TrimSpace(string(data))}
	case err != nil || response == nil:
		return err
	}
	return json.Unmarshal(data, response)
}

type apiError struct {
	status int
	body   string
}

func (e *apiError) Error() string { return e.body }
