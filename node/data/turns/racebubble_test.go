package turns

import _ "github.com/ringfort/ringfort/internal/testing/racebubble"
