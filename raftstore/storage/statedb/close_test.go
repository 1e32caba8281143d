package statedb

import (
	"errors"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ringfort/ringfort/internal/kverr"
)

func TestASizeAskedAfterCloseIsAnError(t *testing.T) {
	db := openOn(t, vfs.NewMem(), nil)
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
	if _, err := db.EstimateDiskUsage([]byte("a"), []byte("b")); !errors.Is(err, kverr.Closed) {
		t.Errorf("got %v", err)
	}
}
