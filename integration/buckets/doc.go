// Package buckets tests backups against real object stores, SeaweedFS and rclone serve s3, which the test starts on loopback.
//
//	micromamba create -p DIR -c conda-forge seaweedfs rclone
//	PATH=DIR/bin:$PATH go test -tags s3 ./integration/buckets
//
// make buckets runs it with a backup of 5 GB. Each process gets the test's own address and credentials.
//
// TestProduction follows docs/operate/machines.md. It needs root, iproute2 and haproxy; "integration/clients/run exec" provides the last.
package buckets
