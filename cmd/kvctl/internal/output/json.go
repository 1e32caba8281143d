package output

import (
	"bytes"
	"encoding/json"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/client"
)

// Object is a JSON object whose members keep their order.
type Object []Member

// MarshalJSON implements json.Marshaler.
func (o Object) MarshalJSON() ([]byte, error) {
	var b bytes.Buffer
	encoder := json.NewEncoder(&b)
	encoder.SetEscapeHTML(false)
	b.WriteByte('{')
	for i, m := range o {
		if i > 0 {
			b.WriteByte(',')
		}
		if err := encoder.Encode(m.Name); err != nil {
			return nil, err
		}
		b.Truncate(b.Len() - 1) // Encode ends with a newline
		b.WriteByte(':')
		if err := encoder.Encode(m.Value); err != nil {
			return nil, err
		}
		b.Truncate(b.Len() - 1)
	}
	b.WriteByte('}')
	return b.Bytes(), nil
}

// Member is a name and its value. It is an alias so that go vet accepts {"name", value} in other
// packages.
type Member = struct {
	Name  string
	Value any
}

// Instant shows a deadline in JSON and tables; nil for none.
func Instant(t time.Time) any {
	if t.IsZero() {
		return nil
	}
	return t.UTC().Format(time.RFC3339Nano)
}

// MissingNodesJSON lists the nodes that did not answer.
func MissingNodesJSON(missing []*adminv1.MissingNode) Member {
	nodes := []Object{}
	for _, n := range missing {
		nodes = append(nodes, Object{{"name", n.GetName()}, {"id", n.GetNodeId()}, {"reason", n.GetReason()}})
	}
	return Member{"missing", nodes}
}

// StagesJSON formats the time that a request spent in each stage.
func StagesJSON(s client.Stages) Object {
	return Object{
		{"total_us", s.Total().Microseconds()}, {"queue_us", s.Queue.Microseconds()}, {"lease_us", s.Lease.Microseconds()},
		{"sync_us", s.Sync.Microseconds()}, {"quorum_us", s.Quorum.Microseconds()}, {"apply_us", s.Apply.Microseconds()},
	}
}
