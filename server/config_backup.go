package server

import (
	"os"
	"path/filepath"
	"slices"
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

// remoteSystems are the types of file systems whose files lie on other machines.
var remoteSystems = []string{"nfs", "nfs4", "cifs", "smb3", "ceph", "lustre", "gpfs", "beegfs", "afs", "autofs", "fuse"}

// onOtherDisk reports whether a directory is outside the data directory and, as far as the lines of mountinfo tell, on another machine.
func onOtherDisk(mounts, data, dir string) bool {
	remote, longest := true, 0
	for line := range strings.Lines(mounts) {
		if f := strings.Fields(line); len(f) > 4 && len(f[4]) >= longest && liesIn(dir, strings.ReplaceAll(f[4], `\040`, " ")) {
			_, system, _ := strings.Cut(line, " - ")
			system, _, _ = strings.Cut(strings.ReplaceAll(system, ".", " "), " ")
			remote, longest = f[4] != "/" && slices.Contains(remoteSystems, system), len(f[4])
		}
	}
	return remote && !liesIn(dir, data)
}

func liesIn(path, dir string) bool {
	rest, err := filepath.Rel(dir, path)
	return err == nil && filepath.IsLocal(rest)
}
