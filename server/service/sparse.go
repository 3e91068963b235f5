package service

import "github.com/perdure/perdure/cluster"

// tellThin passes the thin batches of the entry that was applied last to OnThin.
func (s *Core) tellThin(e cluster.Entry) {
	i := 0
	for _, b := range s.Machine.Thin() {
		for i+1 < len(e.Offsets) && e.Offsets[i+1] <= b.Offset {
			i++
		}
		s.OnThin(e.Index, b.Offset, e.Commands[i][b.Offset-e.Offsets[i]:][:b.Bytes])
	}
}
