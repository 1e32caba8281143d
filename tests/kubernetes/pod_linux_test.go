package kubernetes

import (
	"slices"
	"strings"
)

// These types have the fields of the Kubernetes API that the tests act on. They spare the module a
// dependency on the Kubernetes libraries.

type metadata struct {
	Name, Namespace, UID, DeletionTimestamp string
	Labels                                  map[string]string
}

type pod struct {
	Metadata metadata
	Spec     struct {
		NodeName, RestartPolicy       string
		TerminationGracePeriodSeconds int
		SecurityContext               struct{ RunAsUser, RunAsGroup, FSGroup int }
		Containers                    []container
		Volumes                       []volume
	}
	Status struct {
		PodIP      string
		Conditions []condition
	}
}

type condition struct{ Type, Status string }

type container struct {
	Image         string
	Command, Args []string
	EnvFrom       []struct{ SecretRef struct{ Name string } }
	Env           []struct {
		Name, Value string
		ValueFrom   *struct{ FieldRef struct{ FieldPath string } }
	}
	Ports []struct {
		Name          string
		ContainerPort int
	}
	VolumeMounts                                []struct{ Name, MountPath string }
	StartupProbe, ReadinessProbe, LivenessProbe *probe
}

type probe struct {
	HTTPGet                                         struct{ Path, Port, Scheme string }
	PeriodSeconds, TimeoutSeconds, FailureThreshold int
}

type volume struct {
	Name                  string
	EmptyDir              *struct{}
	PersistentVolumeClaim *struct{ ClaimName string }
	Secret                *struct {
		SecretName  string
		DefaultMode uint32
	}
}

// path is the API path of an object in the pod's namespace.
func (p pod) path(resource, name string) string {
	return "/api/v1/namespaces/" + p.Metadata.Namespace + "/" + resource + "/" + name
}

func (p pod) ready() bool {
	return p.Metadata.DeletionTimestamp == "" && slices.Contains(p.Status.Conditions, condition{"Ready", "True"})
}

// field implements the downward API.
func (p pod) field(path string) string {
	if label, ok := strings.CutPrefix(path, "metadata.labels['"); ok {
		return p.Metadata.Labels[strings.TrimSuffix(label, "']")]
	}
	return map[string]string{"metadata.name": p.Metadata.Name, "metadata.namespace": p.Metadata.Namespace, "status.podIP": p.Status.PodIP}[path]
}

func (c container) port(name string) int {
	for _, p := range c.Ports {
		if p.Name == name {
			return p.ContainerPort
		}
	}
	return 0
}
