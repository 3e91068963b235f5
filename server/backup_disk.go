package server

import (
	"os"
	"path/filepath"
	"strings"
)

// backsUpElsewhere reports whether the scheduled backups outlive the server's disk. It does not touch their directory, which may hang.
func (c *Config) backsUpElsewhere() bool {
	if !filepath.IsAbs(c.BackupTo) {
		return c.BackupTo != "" // a bucket
	}
	mounts, _ := os.ReadFile("/proc/self/mountinfo") // other systems compare only the paths
	return onOtherDisk(string(mounts), c.Data, c.BackupTo)
}

// onOtherDisk reports whether a directory is outside the data directory, and neither on its file system nor on that of the root.
func onOtherDisk(mounts, data, dir string) bool {
	device := deviceOf(mounts, dir)
	return !liesIn(dir, data) && (device == "" || device != deviceOf(mounts, data) && device != deviceOf(mounts, "/"))
}

// deviceOf returns the device of a path by the lines of mountinfo, or "".
func deviceOf(mounts, path string) (device string) {
	longest := 0
	for line := range strings.Lines(mounts) {
		if f := strings.Fields(line); len(f) > 4 && len(f[4]) >= longest && liesIn(path, strings.ReplaceAll(f[4], `\040`, " ")) {
			device, longest = f[2], len(f[4])
		}
	}
	return device
}

func liesIn(path, dir string) bool {
	rest, err := filepath.Rel(dir, path)
	return err == nil && filepath.IsLocal(rest)
}
