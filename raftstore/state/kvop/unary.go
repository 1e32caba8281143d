package kvop

import kvv1 "github.com/ringfort/ringfort/api/kv/v1"

// The unary methods of kv.v1.KV are operations with a message of their own each: a
// request becomes an operation as a stream would bring it, and what answers that
// becomes the response. Errors are the caller's to take out of the answer first.

// GetOperation is the operation of a unary get.
func GetOperation(r *kvv1.GetRequest) *kvv1.Operation {
	return &kvv1.Operation{
		Kind: kvv1.OperationKind_OPERATION_KIND_GET, Key: r.GetKey(), Level: r.GetLevel(),
		MinVersion: r.GetMinVersion(), MaxAgeUs: r.GetMaxAgeUs(), AnyReplica: r.GetAnyReplica(),
		KeysOnly: r.GetKeysOnly(), IfNotVersion: r.GetIfNotVersion(),
	}
}

// GetResponse is the response to a unary get.
func GetResponse(a *kvv1.Answer) *kvv1.GetResponse {
	return &kvv1.GetResponse{
		Found: a.GetFound(), Value: a.GetValue(), Version: a.GetVersion(), ShardVersion: a.GetShardVersion(),
		ServedBy: a.GetServedBy(), ExpiresUs: a.GetExpiresUs(), NotModified: a.GetNotModified(), AgeUs: a.GetAgeUs(),
		Ephemeral: a.GetEphemeral(), Collection: a.GetCollection(),
	}
}

// PutOperation is the operation of a unary put.
func PutOperation(r *kvv1.PutRequest) *kvv1.Operation {
	return identify(&kvv1.Operation{
		Kind: kvv1.OperationKind_OPERATION_KIND_PUT, Key: r.GetKey(), Value: r.GetValue(),
		Condition: r.GetCondition(), IfVersion: r.GetIfVersion(), Expiry: r.GetExpiry(), TtlUs: r.GetTtlUs(),
		WantPrevious: r.GetWantPrevious(), Owner: r.GetOwner(),
	}, r.GetRequestId())
}

// PutResponse is the response to a unary put.
func PutResponse(a *kvv1.Answer) *kvv1.PutResponse {
	return &kvv1.PutResponse{
		Version: a.GetVersion(), ShardVersion: a.GetShardVersion(), Repeated: a.GetRepeated(), ServedBy: a.GetServedBy(),
		Previous: a.GetPrevious(), DetailDropped: a.GetDetailDropped(),
	}
}

// DeleteOperation is the operation of a unary delete.
func DeleteOperation(r *kvv1.DeleteRequest) *kvv1.Operation {
	return identify(&kvv1.Operation{
		Kind: kvv1.OperationKind_OPERATION_KIND_DELETE, Key: r.GetKey(),
		Condition: r.GetCondition(), IfVersion: r.GetIfVersion(), WantPrevious: r.GetWantPrevious(), Owner: r.GetOwner(),
	}, r.GetRequestId())
}

// DeleteResponse is the response to a unary delete.
func DeleteResponse(a *kvv1.Answer) *kvv1.DeleteResponse {
	return &kvv1.DeleteResponse{
		Version: a.GetVersion(), ShardVersion: a.GetShardVersion(), Repeated: a.GetRepeated(), ServedBy: a.GetServedBy(),
		Previous: a.GetPrevious(), DetailDropped: a.GetDetailDropped(),
	}
}

// AddOperation is the operation of a unary add.
func AddOperation(r *kvv1.AddRequest) *kvv1.Operation {
	return identify(&kvv1.Operation{
		Kind: kvv1.OperationKind_OPERATION_KIND_ADD, Key: r.GetKey(), Delta: r.GetDelta(),
	}, r.GetRequestId())
}

// AddResponse is the response to a unary add.
func AddResponse(a *kvv1.Answer) *kvv1.AddResponse {
	return &kvv1.AddResponse{
		Counter: a.GetCounter(), Version: a.GetVersion(), ShardVersion: a.GetShardVersion(), Repeated: a.GetRepeated(),
		ServedBy: a.GetServedBy(),
	}
}

// ExpireOperation is the operation of a unary expire.
func ExpireOperation(r *kvv1.ExpireRequest) *kvv1.Operation {
	return identify(&kvv1.Operation{
		Kind: kvv1.OperationKind_OPERATION_KIND_EXPIRE, Key: r.GetKey(), Expiry: r.GetExpiry(), TtlUs: r.GetTtlUs(),
	}, r.GetRequestId())
}

// ExpireResponse is the response to a unary expire.
func ExpireResponse(a *kvv1.Answer) *kvv1.ExpireResponse {
	return &kvv1.ExpireResponse{
		Found: a.GetFound(), Version: a.GetVersion(), ShardVersion: a.GetShardVersion(), Repeated: a.GetRepeated(),
		ServedBy: a.GetServedBy(),
	}
}

// TxnOperation is the operation of a unary transaction.
func TxnOperation(r *kvv1.TxnRequest) *kvv1.Operation {
	op := &kvv1.Operation{Kind: kvv1.OperationKind_OPERATION_KIND_TXN, Txn: r.GetTxn()}
	if op.Txn == nil {
		op.Txn = new(kvv1.Txn) // refused as one without content
	}
	return identify(op, r.GetRequestId())
}

// TxnResponse is the response to a unary transaction.
func TxnResponse(a *kvv1.Answer) *kvv1.TxnResponse {
	return &kvv1.TxnResponse{
		Otherwise: a.GetOtherwise(), Leaves: a.GetLeaves(), Version: a.GetVersion(), ShardVersion: a.GetShardVersion(),
		Repeated: a.GetRepeated(), ServedBy: a.GetServedBy(), DetailDropped: a.GetDetailDropped(), Part: a.GetPart(),
		Versions: a.GetVersions(), VersionsLost: a.GetVersionsLost(),
	}
}

func identify(op *kvv1.Operation, id *kvv1.RequestId) *kvv1.Operation {
	op.ClientId, op.Number = id.GetClientId(), id.GetNumber()
	op.LowestOpen, op.NotAfterUs = id.GetLowestOpen(), id.GetNotAfterUs()
	return op
}
