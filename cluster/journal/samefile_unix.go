//go:build unix

package journal

import (
	"io/fs"
	"syscall"
)

// OtherFile reports whether a and b are known to describe different files. os.SameFile does not accept the types of vfs.
func OtherFile(a, b fs.FileInfo) bool {
	x, _ := a.Sys().(*syscall.Stat_t)
	y, _ := b.Sys().(*syscall.Stat_t)
	return x != nil && y != nil && (x.Dev != y.Dev || x.Ino != y.Ino)
}
