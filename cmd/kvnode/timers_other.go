//go:build !linux

package main

import "errors"

func slackenTimers() error { return errors.ErrUnsupported }
