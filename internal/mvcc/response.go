package mvcc

// KeyValue is a key at one revision.
type KeyValue struct {
	Key, Value                  []byte
	CreateRevision, ModRevision int64
	// Version counts the puts since the key was created. It is 0 for a deletion.
	Version int64
	Lease   int64
}

func (kv *KeyValue) code(c *codec) {
	c.ints(&kv.CreateRevision, &kv.ModRevision, &kv.Version, &kv.Lease)
	c.bytes(&kv.Key)
	c.bytes(&kv.Value)
}

// itemOverhead is about the size of a KeyValue without its bytes.
const itemOverhead = 32

// Size returns about the bytes that the key takes in a response.
func (kv *KeyValue) Size() int { return itemOverhead + len(kv.Key) + len(kv.Value) }

// Response is the result of a request. Each type of request says which fields it sets.
type Response struct {
	Revision  int64
	KVs       []KeyValue
	Count     int64
	More      bool
	Next      []byte // the key at which a page with More continues
	Succeeded bool
	Responses []Response
	Events    []Event
	Position  Position
	Compacted int64
	Leases    []Lease
	State     *State
	// Term is not encoded. Package collection sets it, unless the namespace has none yet (NS6).
	Term int64
}

func (r *Response) code(c *codec) {
	hasState := r.State != nil
	c.flags(&r.More, &r.Succeeded, &hasState)
	c.ints(&r.Revision, &r.Count, &r.Compacted)
	c.bytes(&r.Next)
	r.Position.code(c)
	codeList(c, &r.KVs, (*KeyValue).code)
	codeList(c, &r.Responses, (*Response).code)
	codeList(c, &r.Events, (*Event).code)
	codeList(c, &r.Leases, (*Lease).code)
	if hasState && c.decodes {
		r.State = new(State)
	}
	if hasState {
		r.State.code(c)
	}
}

// Size returns about the bytes of the response.
func (r *Response) Size() int {
	size := itemOverhead * (1 + len(r.Leases))
	for i := range r.KVs {
		size += r.KVs[i].Size()
	}
	for i := range r.Events {
		size += r.Events[i].Size()
	}
	for i := range r.Responses {
		size += r.Responses[i].Size()
	}
	return size
}

// outcome is a response or a refusal.
type outcome struct {
	refusal Refusal
	Response
}

func (o *outcome) code(c *codec) {
	codeEnum(c, &o.refusal)
	if o.refusal == 0 {
		o.Response.code(c)
	}
}

// DecodeResponse takes apart what Run has returned. The error is a [Refusal] or ErrMalformed. The response
// aliases b.
func DecodeResponse(b []byte) (Response, error) {
	var o outcome
	if !decode(b, &o) {
		return Response{}, ErrMalformed
	}
	if o.refusal != 0 {
		return Response{}, o.refusal
	}
	return o.Response, nil
}

// Encode returns the form that DecodeResponse takes.
func (r *Response) Encode() []byte { return encode(&outcome{Response: *r}, r.Size()) }
