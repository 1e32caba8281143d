package node

import (
	"testing"

	"go.uber.org/goleak"

	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdtest"
)

var kvctl = cmdtest.Program{Command}

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }
