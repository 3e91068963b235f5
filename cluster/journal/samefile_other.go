//go:build !unix

package journal

import "io/fs"

// OtherFile reports false: on this system, no file can take the name of an open one.
func OtherFile(_, _ fs.FileInfo) bool { return false }
