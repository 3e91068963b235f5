package datadir

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"
)

// seatsFile records the replicas of this directory that have taken over a seat. Without
// an entry, the replica of a service has the id that the realm assigned. An entry is
// written before its copy is made, so no copy is ever made twice under one id.
const seatsFile = "seats.json"

// takenSeat is an entry of seatsFile.
type takenSeat struct {
	Cluster uint64 `json:"cluster,string"`
	Seat    uint64 `json:"seat,string"` // the replica id that the realm assigned
	Replica uint64 `json:"replica,string"`
}

// Seats is the content of seatsFile.
type Seats struct {
	dir string

	mu    sync.Mutex
	taken map[[2]uint64]uint64 // cluster, seat -> replica

}

// OpenSeats reads the seats of a data directory.
func OpenSeats(dir string) (*Seats, error) {
	s := &Seats{dir: dir, taken: map[[2]uint64]uint64{}}
	path := filepath.Join(dir, seatsFile)
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return s, nil
	}
	var list []takenSeat
	if err == nil {
		err = json.Unmarshal(data, &list)
	}
	if err != nil {
		return nil, fmt.Errorf("data: %s cannot be read: %w; restore it from a backup of the directory, or %s", path, err, StartEmpty)
	}
	for _, t := range list {
		s.taken[[2]uint64{t.Cluster, t.Seat}] = t.Replica
	}
	return s, nil
}

// Replica returns the id of the replica that has a seat on this server.
func (s *Seats) Replica(cluster, seat uint64) uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	if id, ok := s.taken[[2]uint64{cluster, seat}]; ok {
		return id
	}
	return seat
}

// Of returns the replicas that have taken over a seat of a cluster, by seat.
func (s *Seats) Of(cluster uint64) map[uint64]uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	found := map[uint64]uint64{}
	for key, replica := range s.taken {
		if key[0] == cluster {
			found[key[1]] = replica
		}
	}
	return found
}

// Take records that a replica takes over a seat; 0 removes the record.
func (s *Seats) Take(cluster, seat, replica uint64) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	next, key := maps.Clone(s.taken), [2]uint64{cluster, seat}
	if next[key] == replica {
		return nil
	}
	next[key] = replica
	if replica == 0 {
		delete(next, key)
	}
	return s.save(next)
}

// save writes the seats, and makes them the present ones. mu is held.
func (s *Seats) save(next map[[2]uint64]uint64) error {
	list := make([]takenSeat, 0, len(next))
	for key, id := range next {
		list = append(list, takenSeat{key[0], key[1], id})
	}
	slices.SortFunc(list, func(a, b takenSeat) int {
		return slices.Compare([]uint64{a.Cluster, a.Seat}, []uint64{b.Cluster, b.Seat})
	})
	data, err := json.MarshalIndent(list, "", "  ")
	if err != nil {
		return err
	}
	if err := WriteFile(s.dir, seatsFile, data); err != nil {
		return err
	}
	s.taken = next
	return nil
}
