package main

import (
	"strings"
	"testing"

	"github.com/ringfort/ringfort/internal/testing/testtier"
)

func TestFindsLinuxOnlyCodeInATest(t *testing.T) {
	testtier.Require(t, testtier.Gate)
	if err := check("linux/arm64", "-test", "./testdata/linuxonly"); err != nil {
		t.Errorf("Linux: %v", err)
	}
	if err := check("darwin/arm64", "-test", "./testdata/linuxonly"); err == nil || !strings.Contains(err.Error(), "syscall.Gettid") {
		t.Errorf("macOS: %v", err)
	}
}
