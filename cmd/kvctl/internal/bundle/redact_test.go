package bundle

import (
	"fmt"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
)

// Package operator tests the bundle of a running cluster. These are the responses that it lacks.
func TestMT5_ErrorsThatMayQuoteSecretsAreRedacted(t *testing.T) {
	for _, response := range []proto.Message{
		&adminv1.EventsResponse{Events: []*adminv1.Event{{Kind: "failed", Detail: "canary"}, {Kind: "backup-failed", Detail: "canary"}, {Kind: "split", Detail: "kept"}}},
		&adminv1.NodeStatusResponse{Refusals: []*adminv1.AccessRefusal{{User: "kept", Key: []byte("canary")}}},
		&adminv1.ClusterStatusResponse{Backups: &adminv1.BackupStatus{
			Unusable: map[string]string{"kept": "canary"}, Progress: &adminv1.BackupProgress{Failures: map[string]string{"backup": "canary"}},
		}},
	} {
		err := redact(response)
		if text := fmt.Sprint(response); err != nil || strings.Contains(text, "canary") || !strings.Contains(text, "kept") {
			t.Errorf("%s: %v", text, err)
		}
	}
}
