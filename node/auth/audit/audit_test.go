package audit

import (
	"encoding/json"
	"testing"

	"google.golang.org/protobuf/proto"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
)

func wantJSON(t *testing.T, v any, want string) {
	t.Helper()
	if got, err := json.Marshal(v); err != nil || string(got) != want {
		t.Errorf("got  %s, %v\nwant %s", got, err, want)
	}
}

func TestRequestHasArgumentsButNoKeysOrHashes(t *testing.T) {
	table := &adminv1.AccessTable{Users: []*adminv1.AccessUser{{Name: "u", Tokens: []*adminv1.AccessToken{{Sha256: []byte("hash")}}}}}
	for want, req := range map[string]proto.Message{
		`{"shard":"2","to_node":"n4"}`: &adminv1.MoveReplicaRequest{Shard: 2, ToNode: "n4"},
		`{"replication_factor":5}`:     &adminv1.SetReplicationFactorRequest{ReplicationFactor: 5},
		`{"shard":"2"}`:                &adminv1.ReadCutRequest{Shard: 2, After: []byte("key")},
		`{"if_version":"7"}`:           &adminv1.SetAccessRequest{Table: table, IfVersion: 7},
		`{"name":"u","tokens":[{}]}`:   table.GetUsers()[0],
	} {
		original := proto.Clone(req)
		got, err := Request(req)
		if err != nil || !proto.Equal(req, original) {
			t.Errorf("%v became %v: %v", original, req, err)
		}
		wantJSON(t, got, want)
	}
}

// The gate sees only the requests of unary calls, so streaming calls must change nothing.
func TestStreamingAdminCallsAreKnownToBeReadOnly(t *testing.T) {
	for _, stream := range adminv1.Admin_ServiceDesc.Streams {
		if stream.StreamName != "VerifyReplica" {
			t.Errorf("the audit log lacks the arguments of %s: log them, or list the call here if it is read-only", stream.StreamName)
		}
	}
}

func TestAccessChangesListOnlyWhatDiffers(t *testing.T) {
	before := &adminv1.AccessTable{Users: []*adminv1.AccessUser{{Name: "same"}, {Name: "gone", Disabled: true}, {Name: "app"}}}
	after := &adminv1.AccessTable{
		Mode: adminv1.AccessMode_ACCESS_MODE_ENFORCE,
		Roles: []*adminv1.AccessRole{{
			Name: "r", Rights: []adminv1.AccessRight{adminv1.AccessRight_ACCESS_RIGHT_VIEW},
			Rules: []*adminv1.AccessRule{{Read: true}, {Prefix: []byte{0xff}, Write: true}},
		}},
		Users: []*adminv1.AccessUser{
			{Name: "app", Roles: []string{"r"}, Tokens: []*adminv1.AccessToken{{Sha256: []byte("hash"), CreatedUs: 1e6}}},
			{Name: "same"},
		},
	}
	wantJSON(t, AccessChanges(after, after), "null")
	wantJSON(t, AccessChanges(before, after), `[{"kind":"mode","before":"open","after":"enforce"},`+
		`{"kind":"role","name":"r","after":{"may":["view"],"read":[""],"write_base64":["/w=="]}},`+
		`{"kind":"user","name":"app","before":{},"after":{"roles":["r"],"tokens":["1970-01-01T00:00:01Z"]}},`+
		`{"kind":"user","name":"gone","before":{"disabled":true}}]`)
}
