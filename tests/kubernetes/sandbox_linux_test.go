package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
)

// sandbox is what a container runtime would give a pod: a network namespace, a root directory with
// only the image's programs and the volumes, and an environment.
type sandbox struct {
	pod
	container
	api  *controlPlane
	id   string // names the network namespace and its link
	root string
	env  []string

	delete context.CancelFunc
	probes atomic.Int64 // how many probes have run
}

// lastSandbox numbers the sandboxes, so that a pod never gets an address twice.
var lastSandbox atomic.Int32

func newSandbox(api *controlPlane, p pod) *sandbox {
	n := lastSandbox.Add(1)
	p.Status.PodIP = fmt.Sprintf("10.244.%d.%d", 1+n/250, 1+n%250)
	id := fmt.Sprint("pod", n)
	return &sandbox{pod: p, container: p.Spec.Containers[0], api: api, id: id, root: filepath.Join(api.dir, id)}
}

func shell(script string, args ...string) error {
	if out, err := exec.Command("sh", append([]string{"-ec", script, "sh"}, args...)...).CombinedOutput(); err != nil {
		return fmt.Errorf("%w: %s", err, out)
	}
	return nil
}

// create sets the sandbox up. Until connect is called, it can reach only the gateway.
func (s *sandbox) create(programs string) error {
	const script = `
		ip netns add $1
		ip link add name $1 up master pods type veth peer name eth0 netns $1
		printf '%s\n' "link set lo up" "link set eth0 up" "address add $2/32 dev eth0" "route add $3 dev eth0" | ip -n $1 -batch -
		umask 022 && mkdir "$4" && cd "$4" && mkdir bin etc proc
		ln "$5/kvnode" "$5/kvctl" bin
		mount -t proc proc proc
		printf '%s\n' "nameserver $3" "search $6.svc.cluster.local svc.cluster.local cluster.local" "options ndots:5" >etc/resolv.conf`
	if err := shell(script, s.id, s.Status.PodIP, gateway, s.root, programs, s.Metadata.Namespace); err != nil {
		return err
	}
	for _, m := range s.VolumeMounts {
		i := slices.IndexFunc(s.Spec.Volumes, func(v volume) bool { return v.Name == m.Name })
		if err := s.mount(s.Spec.Volumes[i], filepath.Join(s.root, m.MountPath)); err != nil {
			return err
		}
	}
	return s.setEnv()
}

// connect lets the pod reach the other pods.
func (s *sandbox) connect() error { return shell("ip -n $1 route add 10.244.0.0/16 dev eth0", s.id) }

// disconnect undoes connect. The probes still reach the pod.
func (s *sandbox) disconnect() error { return shell("ip -n $1 route delete 10.244.0.0/16", s.id) }

// release takes the pod's address away, so that connections to it time out.
func (s *sandbox) release() error { return shell("ip link delete $1", s.id) }

func (s *sandbox) mount(v volume, target string) error {
	if err := os.MkdirAll(target, 0o755); err != nil {
		return err
	}
	group := s.Spec.SecurityContext.FSGroup
	switch {
	case v.EmptyDir != nil:
		return os.Chmod(target, 0o777)
	case v.Secret != nil:
		files, err := s.secret(v.Secret.SecretName)
		for name, data := range files {
			path := filepath.Join(target, name)
			err = errors.Join(err, os.WriteFile(path, data, os.FileMode(v.Secret.DefaultMode)), os.Chown(path, 0, group))
		}
		return err
	case v.PersistentVolumeClaim != nil:
		var claim struct{ Spec struct{ VolumeName string } }
		if err := s.api.call("GET", s.path("persistentvolumeclaims", v.PersistentVolumeClaim.ClaimName), nil, &claim); err != nil {
			return err
		}
		return shell(`install -d -m 2775 -g $3 "$1" "$1/lost+found" && mount --bind "$1" "$2"`,
			filepath.Join(s.api.dir, claim.Spec.VolumeName), target, fmt.Sprint(group))
	}
	return fmt.Errorf("volume %s has a type that the test does not implement", v.Name)
}

func (s *sandbox) secret(name string) (map[string][]byte, error) {
	var secret struct{ Data map[string][]byte }
	err := s.api.call("GET", s.path("secrets", name), nil, &secret)
	return secret.Data, err
}

func (s *sandbox) setEnv() error {
	s.env = []string{"PATH=/bin", "HOME=/data", "RINGFORT_NODE_DATA_DIR=/data"} // as in deploy/dist/image.go
	for _, from := range s.EnvFrom {
		values, err := s.secret(from.SecretRef.Name)
		if err != nil {
			return err
		}
		for name, value := range values {
			s.env = append(s.env, name+"="+string(value))
		}
	}
	for _, v := range s.Env {
		if v.ValueFrom != nil {
			v.Value = s.field(v.ValueFrom.FieldRef.FieldPath)
		}
		s.env = append(s.env, v.Name+"="+s.expand(v.Value))
	}
	return nil
}

// expand replaces references of the form $(NAME).
func (s *sandbox) expand(text string) string {
	for _, pair := range slices.Backward(s.env) {
		name, value, _ := strings.Cut(pair, "=")
		text = strings.ReplaceAll(text, "$("+name+")", value)
	}
	return text
}

// commandLine is that of the container's main process.
func (s *sandbox) commandLine() (words []string) {
	if len(s.Command) == 0 {
		words = []string{"/bin/kvnode"}
	}
	for _, word := range slices.Concat(s.Command, s.Args) {
		words = append(words, s.expand(word))
	}
	return words
}

// command returns a command that runs in the sandbox as the pod's user.
func (s *sandbox) command(ctx context.Context, words ...string) *exec.Cmd {
	chroot, _ := exec.LookPath("chroot") // TestMain has found it.
	user := s.Spec.SecurityContext
	cmd := exec.CommandContext(ctx, "ip", append([]string{
		"netns", "exec", s.id, chroot, fmt.Sprintf("--userspec=%d:%d", user.RunAsUser, user.RunAsGroup), fmt.Sprint("--groups=", user.FSGroup), s.root,
	}, words...)...)
	cmd.Env = s.env
	return cmd
}

func (s *sandbox) logFile() string { return s.root + ".log" }
