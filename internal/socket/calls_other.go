//go:build !unix

package socket

import "errors"

// direct says whether a Conn makes its own system calls.
const direct = false

func read(uintptr, []byte, bool) (int, error) { return 0, errors.ErrUnsupported }
func write(uintptr, []byte) (int, error)      { return 0, errors.ErrUnsupported }
