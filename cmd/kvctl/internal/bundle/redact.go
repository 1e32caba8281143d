package bundle

import (
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protopath"
	"google.golang.org/protobuf/reflect/protorange"
	"google.golang.org/protobuf/reflect/protoreflect"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/health"
)

const omitted = "(omitted; see the node's log)"

// redact removes everything that may be a key, a value or a secret from a response. The API keeps
// those in bytes fields, so clearing all of them also covers fields that are added later.
func redact(response proto.Message) error {
	return protorange.Range(response.ProtoReflect(), func(path protopath.Values) error {
		m, is := path.Index(-1).Value.Interface().(protoreflect.Message)
		if !is {
			return nil
		}
		for field := range m.Range {
			if field.Kind() == protoreflect.BytesKind || field.IsMap() && field.MapValue().Kind() == protoreflect.BytesKind {
				m.Clear(field)
			}
		}
		redactText(m.Interface())
		return nil
	})
}

// redactText removes the texts that may quote a storage error, which can name a damaged key or the
// credentials for a backup location.
func redactText(m proto.Message) {
	switch m := m.(type) {
	case *adminv1.ReplicaStatus:
		if m.GetState() == health.StateQuarantined {
			m.Problem = omitted
		}
	case *adminv1.NodeSummary:
		if start, _, found := strings.Cut(m.GetNote(), health.StateQuarantined); found {
			m.Note = start + health.StateQuarantined + " " + omitted
		}
	case *adminv1.BackupStatus:
		omitAll(m.GetUnusable())
	case *adminv1.StandbyStatus:
		if m.GetProblem() != "" {
			m.Problem = omitted
		}
	case *adminv1.Promotion:
		for i := range m.GetWarnings() {
			m.Warnings[i] = omitted
		}
	case *adminv1.BackupProgress:
		omitAll(m.GetFailures())
	case *adminv1.Event:
		if strings.HasSuffix(m.GetKind(), "failed") { // a move or a backup
			m.Detail = omitted
		}
	}
}

func omitAll(reasons map[string]string) {
	for name := range reasons {
		reasons[name] = omitted
	}
}
