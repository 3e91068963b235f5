package server

import (
	"context"
	"encoding/json"
	"os"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/internal/certs"
	"github.com/perdure/perdure/server/inproc"
	"github.com/perdure/perdure/server/internal/base/listeners"
)

// answerVitals implements [inproc.Answerer].
func (s *Server) answerVitals(context.Context, []byte) ([]byte, error) {
	v := inproc.Vitals{DiskAlarm: s.diskAlarm(), Files: countFiles()}
	v.MemoryAlarm, _ = s.host.ShortOfMemory()
	v.MostFiles, _ = listeners.OpenFiles()
	for _, k := range []*certs.Keeper{s.tls.Own, s.tls.Peer} {
		if k == nil {
			continue
		}
		if _, end := k.Ends(); v.CertificateEnds.IsZero() || end.Before(v.CertificateEnds) {
			v.CertificateEnds = end
		}
	}
	return json.Marshal(v)
}

func (s *Server) diskAlarm() bool {
	if s.process.Fitness.Verdicts().Disk.Problem {
		return true
	}
	for _, engine := range s.engines.Opened() {
		if engine.Space() != cluster.SpaceEnough {
			return true
		}
	}
	return false
}

// countFiles returns how many files the process has open, or 0 if the system does not tell.
func countFiles() (n uint64) {
	dir, err := os.Open("/proc/self/fd")
	if err != nil {
		return 0
	}
	defer func() { _ = dir.Close() }() // it was only read
	for err == nil {
		var names []string
		names, err = dir.Readdirnames(256)
		n += uint64(len(names))
	}
	return n
}
