package main

// This repository runs synctest bubbles on one thread under the race detector. A copy of the
// example does not need this file.
import _ "github.com/ringfort/ringfort/internal/testing/racebubble"
