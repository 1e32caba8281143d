package cli

import "errors"

var errOwnLock = errors.New("an enclosing kvctl lock holds it, so the wait would never end")
