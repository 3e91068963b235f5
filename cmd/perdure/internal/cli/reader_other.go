//go:build !unix

package cli

import "os"

// hungUp reports false: on this system, only a write shows that the other end of a pipe is closed.
func hungUp(*os.File) bool { return false }
