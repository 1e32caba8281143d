package inspect

import (
	"testing"

	"go.uber.org/goleak"

	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdtest"
	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
)

var kvctl = cmdtest.Program{TopCommand, LocateCommand, CacheCommand, SlowlogCommand}

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }
