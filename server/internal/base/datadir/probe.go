package datadir

import (
	"errors"
	"os"
	"strings"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
)

const (
	// probeWrites is how often the probe of a disk writes probeBytes and calls fsync. It ends
	// early after probeTime.
	probeWrites = 15
	probeBytes  = 4 << 10
	probeTime   = time.Second
	// ProbeEvery is how long the result of a probe answers further calls. So clients cannot keep
	// the disk busy.
	ProbeEvery = 2 * time.Second
)

// ProbeDisk measures the disk of a directory, and returns only the fields about it.
func ProbeDisk(dir string) *perdurepb.DiagnoseResponse {
	r := &perdurepb.DiagnoseResponse{}
	r.DiskBytes, r.DiskFreeBytes = DiskRoom(dir)
	var err error
	if r.Fsyncs, err = timeFsyncs(dir); err != nil {
		r.DiskProblem = strings.ToValidUTF8(err.Error(), "?")
	}
	return r
}

// timeFsyncs appends to a temporary file, and returns the nanoseconds of each write with its fsync.
func timeFsyncs(dir string) (times []uint64, err error) {
	f, err := os.CreateTemp(dir, ".probe-*")
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, f.Close(), os.Remove(f.Name())) }()
	block := make([]byte, probeBytes)
	for first := time.Now(); len(times) < probeWrites && time.Since(first) < probeTime; {
		began := time.Now()
		if _, err := f.Write(block); err != nil {
			return times, err
		}
		if err := f.Sync(); err != nil {
			return times, err
		}
		times = append(times, uint64(time.Since(began)))
	}
	return times, nil
}
