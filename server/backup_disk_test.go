package server

import "testing"

func TestBackupsOnAnotherDisk(t *testing.T) {
	const mounts = "1 0 8:1 / / rw\n2 1 8:2 / /srv rw\n3 1 0:50 / /mnt/the\\040nas rw\n4 1 8:2 /x /bound rw\n"
	for dir, want := range map[string]bool{"/srv/data/b": false, "/srv/b": false, "/bound/b": false, "/var/b": false, "/mnt/the nas/b": true} {
		if got := onOtherDisk(mounts, "/srv/data", dir); got != want {
			t.Errorf("%s: %v", dir, got)
		}
	}
	if onOtherDisk("", "/data", "/data/b") || !onOtherDisk("", "/data", "/database") {
		t.Error("without mounts, the paths must decide")
	}
}
