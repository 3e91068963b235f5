package server

import "testing"

func TestBackupsOnAnotherDisk(t *testing.T) {
	const mounts = "1 0 8:1 / / rw - ext4 a\n2 1 8:2 / /srv rw - xfs b\n3 1 0:50 / /mnt/the\\040nas rw - nfs4 c\n4 1 0:9 / /tmp rw - tmpfs d\n"
	for dir, want := range map[string]bool{"/srv/data/b": false, "/srv/b": false, "/tmp/b": false, "/var/b": false, "/mnt/the nas/b": true} {
		if got := onOtherDisk(mounts, "/srv/data", dir); got != want {
			t.Errorf("%s: %v", dir, got)
		}
	}
	if onOtherDisk("", "/data", "/data/b") || !onOtherDisk("", "/data", "/database") {
		t.Error("without mounts, the paths must decide")
	}
}
