package client

import (
	"testing"

	"go.uber.org/goleak"

	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }
