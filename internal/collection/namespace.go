package collection

import (
	"bytes"
	"fmt"

	"github.com/ringfort/ringfort/internal/mvcc"
)

// This file stores an etcd namespace as a collection (docs/design/namespaces.md). The head has its state, and its elements
// are the records of package mvcc, unchanged. In a patch, one more element has the state. Only the live
// records, which are in elementSpace, have a Count and ranks.

var stateName = []byte{scoreSpace}

// There is one command for each effect, so that admission need not decode the request.
var namespaceCommands = []*Spec{
	mvcc.Reads:   {"etcdread", 3, Since5, Namespace, runRequest},
	mvcc.Removes: {"etcdremove", 3, Since5 | Removes, Namespace, runRequest},
	mvcc.Adds:    {"etcdadd", 3, Since5 | Adds, Namespace, runRequest},
}

// NamespaceCommand returns the command for a request. [NamespaceResponse] takes its encoded reply apart.
func NamespaceCommand(request mvcc.Request) *Command {
	return &Command{Spec: namespaceCommands[request.Effect()], Args: [][]byte{mvcc.EncodeRequest(request)}}
}

// NamespaceResponse returns the response in an encoded reply, which it aliases, or an mvcc.Refusal.
func NamespaceResponse(encoded []byte) (mvcc.Response, error) {
	reply, err := DecodeReply(encoded)
	reply, term := cutTerm(reply)
	if err != nil || reply.Kind != KindBulk {
		return mvcc.Response{}, ErrMalformed
	}
	res, err := mvcc.DecodeResponse(reply.Text)
	if err == nil {
		res.Term = term
	}
	return res, err
}

// NamespaceState returns the state in the head of a namespace, and otherwise the zero value.
func (h Head) NamespaceState() mvcc.State {
	state, _ := mvcc.DecodeState([]byte(h.sections[sectionNamespace])) // only setState writes it
	return state
}

func (h *Head) setState(state *mvcc.State) {
	h.sections[sectionNamespace] = string(state.Encode())
}

func (h *Head) namespaceNeedsPurge() bool {
	if h.Type != Namespace || h.Incomplete {
		return false
	}
	state := h.NamespaceState()
	return state.NeedsPurge()
}

func runRequest(r *run, args [][]byte) Reply {
	request, err := mvcc.DecodeRequest(args[0])
	if err != nil || !r.cmd.Spec.hasEffect(request.Effect()) {
		return r.fail(refusal("ERR the request to the namespace is malformed"))
	}
	exists := r.exists()
	if r.err != nil {
		return null
	}
	before := r.head.NamespaceState()
	if !exists && r.cmd.Replaced != nil {
		before = mvcc.Removed(r.cmd.Replaced.NamespaceState())
	}
	state := before
	outcome := mvcc.Run(&state, namespaceRecords{r, true}, request, int64(r.now))
	if state == before && !r.changed {
		return r.withTerm(outcome)
	}
	if !exists {
		r.create(Namespace)
	}
	r.head.setState(&state)
	r.note(r.head.stateElement())
	r.advanceTerm(before.Copied)
	return r.withTerm(outcome)
}

func (s *Spec) hasEffect(effect mvcc.Effect) bool {
	return (s.Flags&Adds != 0) == (effect == mvcc.Adds) && (s.Flags&Removes != 0) == (effect == mvcc.Removes)
}

func (h *Head) stateElement() Element {
	return Element{Name: stateName, Value: []byte(h.sections[sectionNamespace])}
}

func (r *run) purgeNamespace() {
	state := r.head.NamespaceState()
	mvcc.Purge(&state, namespaceRecords{r, false})
	r.head.setState(&state)
}

func validInNamespace(e Element) bool {
	if !bytes.Equal(e.Name, stateName) {
		return !e.Range && mvcc.ValidRecord(e.Name) && (!e.Deleted || len(e.Value) == 0)
	}
	state, err := mvcc.DecodeState(e.Value)
	return err == nil && state.Exists() && !e.Deleted
}

// copyIntoNamespace applies the elements of a patch.
func (r *run) copyIntoNamespace(elements []Element) {
	state := r.head.NamespaceState()
	for _, e := range elements {
		if !r.note(e) {
			return
		}
		if bytes.Equal(e.Name, stateName) {
			original, _ := mvcc.DecodeState(e.Value) // it is valid
			state.CopyState(original)
		} else {
			mvcc.CopyRecord(&state, namespaceRecords{r, false}, e.Name, e.Value, e.Deleted)
		}
	}
	if r.cmd.Replaced != nil {
		state.Succeed(r.cmd.Replaced.NamespaceState())
	}
	r.head.setState(&state)
}

// pageOfNamespace fills a page, and returns the next cursor. The first page begins with the state.
func (r *run) pageOfNamespace(p *Patch, cursor []byte) (next []byte) {
	if len(cursor) == 0 && r.head.NamespaceState().Revision > 0 {
		p.Elements = append(p.Elements, r.head.stateElement())
	}
	size := 0
	namespaceRecords{r, false}.Walk(cursor, []byte{0xff}, func(key, value []byte) bool {
		if len(p.Elements) >= pageElements || size >= pageBytes {
			next = bytes.Clone(key)
			return false
		}
		if key[0] == pageSpace {
			return true
		}
		e := r.keep(Element{Name: key, Value: value})
		p.Elements = append(p.Elements, e)
		size += e.Size()
		return true
	})
	return next
}

// namespaceRecords implements mvcc.Records.
type namespaceRecords struct {
	*run
	// forClient says that the changes belong into the patch, and that a write has only the basic budget,
	// which keeps it from stalling the other namespaces of its shard.
	forClient bool
}

func (n namespaceRecords) withinBudget() bool {
	if n.forClient && n.cmd.Spec.Writes() && n.cost.OverBudget() {
		n.fail(ErrOverBudget)
	}
	return n.err == nil
}

func (n namespaceRecords) Get(key []byte) ([]byte, bool) {
	if !n.withinBudget() {
		return nil, false
	}
	value, found, err := n.getRecord(key)
	n.fail(err)
	if !n.spendSteps(accessSteps, key, value) || !found {
		return nil, false
	}
	return value, true
}

func (n namespaceRecords) Walk(from, to []byte, visit func(key, value []byte) bool) {
	if bytes.Compare(from, to) >= 0 || !n.spendSteps(accessSteps, nil, nil) {
		return
	}
	n.fail(n.walkRecords(from, to, false, func(rec Record) bool {
		n.spendSteps(1, rec.Key, rec.Value)
		return n.withinBudget() && (rec.Deleted || visit(rec.Key, rec.Value))
	}))
}

func (n namespaceRecords) Set(key, value []byte) { n.change(Element{Name: key, Value: value}) }

func (n namespaceRecords) Delete(key []byte) { n.change(Element{Name: key, Deleted: true}) }

func (n namespaceRecords) change(e Element) {
	if n.forClient {
		n.note(e)
	}
	if n.withinBudget() {
		n.store(Record{Key: e.Name, Value: e.Value, Deleted: e.Deleted})
	}
}

func (n namespaceRecords) Recount(key []byte, delta int64) {
	n.head.Count += delta
	n.recount(key, delta)
}

func (n namespaceRecords) Count(from, to []byte) int64 { return n.count(span{from, to}) }

func (n namespaceRecords) Keep(bytes int) bool {
	return n.spend(Cost{Returned: bytes}) && n.withinBudget()
}

func (n namespaceRecords) Steps() int { return n.cost.Steps }

func (n namespaceRecords) Fail(err error) { n.fail(fmt.Errorf("%w: %w", ErrInconsistent, err)) }
