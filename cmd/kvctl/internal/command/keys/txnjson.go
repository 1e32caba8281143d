package keys

import (
	"math"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/textfile"
	"github.com/ringfort/ringfort/internal/text/kvjson"
)

// This file converts between the transactions of package kvjson and those of the client library.

// parseTxnJSON reads the form for programs.
func parseTxnJSON(text []byte) (kvjson.Txn, error) {
	if err := textfile.Check(text); err != nil { // its error suggests an --encoding
		return kvjson.Txn{}, err
	}
	return kvjson.ParseTxn(text, math.MaxInt) // the client library enforces the limits
}

func clientCompares(compares []kvjson.Compare) (all []client.Compare, _ error) {
	byVersion := map[string]func(string, uint64) client.Compare{
		"=": client.VersionIs, "!=": client.VersionIsNot, "<": client.VersionBelow, ">": client.VersionAbove,
	}
	byValue := map[string]func(string, []byte) client.Compare{
		"=": client.ValueIs, "!=": client.ValueIsNot, "<": client.ValueBelow, ">": client.ValueAbove,
	}
	for _, c := range compares {
		switch {
		case c.Range != nil:
			compare, err := clientRange(c.Range)
			if err != nil {
				return nil, err
			}
			all = append(all, compare)
		case c.Absent:
			all = append(all, client.KeyAbsent(c.Key))
		case c.Present:
			all = append(all, client.KeyPresent(c.Key))
		case c.Version != nil:
			all = append(all, byVersion[c.Is](c.Key, *c.Version))
		default:
			all = append(all, byValue[c.Is](c.Key, []byte(*c.Value)))
		}
	}
	return all, nil
}

func clientRange(r *kvjson.Range) (client.Compare, error) {
	keys := client.Range(r.From, r.To)
	if r.Prefix != "" {
		keys = client.Prefix(r.Prefix)
	}
	if r.Unchanged == nil {
		return client.Empty(keys), nil
	}
	token, err := client.ParseToken(*r.Unchanged)
	return client.Unchanged(keys, token), err
}

func clientOps(ops []kvjson.Op) (all []client.Op) {
	for _, op := range ops {
		all = append(all, clientOp(op))
	}
	return all
}

func clientOp(op kvjson.Op) client.Op {
	var opts []client.WriteOption
	if op.TTL != 0 {
		opts = append(opts, client.WithTTL(op.TTL))
	}
	if op.KeepTTL {
		opts = append(opts, client.KeepTTL())
	}
	if op.Previous {
		opts = append(opts, client.WithPrevious())
	}
	switch op.Name {
	case "put":
		return client.OpPut(op.Key, []byte(op.Value), opts...)
	case "del":
		return client.OpDelete(op.Key, opts...)
	case "add":
		return client.OpAdd(op.Key, op.By)
	case "expire":
		return client.OpExpire(op.Key, op.TTL)
	case "persist":
		return client.OpPersist(op.Key)
	}
	return client.OpGet(op.Key)
}

// txnResultJSON is the shared form of a result, followed by the session token.
func txnResultJSON(f output.Coding, applied []kvjson.Op, r client.TxnResult, token client.Token) any {
	c := kvjson.Text
	switch {
	case f.Hex:
		c = kvjson.Hex
	case f.Base64:
		c = kvjson.Base64
	}
	results := make([]kvjson.OpResult, len(r.Results))
	for i, result := range r.Results {
		o := kvjson.Outcome{Found: result.Found, Value: result.Value, Version: result.Version, Expires: result.Expires, Number: result.Number}
		if applied[i].Name != "get" {
			o.WriteVersion = result.Version // the client reports it only with CrossSlot or a range
		}
		if p := result.Previous; p != nil {
			o.PreviousValue, o.PreviousVersion = p.Value, p.Version
		}
		results[i] = c.Result(applied[i], o)
	}
	return struct {
		kvjson.TxnResult
		Token string `json:"token"`
	}{
		kvjson.TxnResult{
			Succeeded: r.Succeeded, FailedCompare: r.FailedCompare, Version: r.Version, Results: results,
			ResultsLost: r.ResultsLost, VersionsLost: r.VersionsLost,
		},
		token.String(),
	}
}
