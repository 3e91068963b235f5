package datadir

import (
	"bytes"
	"encoding/json"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/perdure/perdure/cluster/raftlog"
)

// A server reads its small files only when it starts, and has their content in memory afterwards. So it can write a
// deleted or damaged one again. Each method here does that, and then returns the path of the file. For a whole file it returns "".
// They compare values, because earlier releases have written other bytes.

// Restore checks the file of an identity. The caller keeps other writers out.
func (id *Identity) Restore(dir string) (string, error) {
	path := filepath.Join(dir, identityFile)
	var found Identity
	err := readJSON(path, &found)
	if found.Sum == found.sum() {
		found.Sum = 0
	}
	has, _ := json.Marshal(&found) // it never fails
	wants, _ := json.Marshal(id)
	if err == nil && bytes.Equal(has, wants) || raftlog.Inconclusive(err) {
		return "", err
	}
	return path, id.Save(dir)
}

// Restore checks the file of the seats.
func (s *Seats) Restore() (string, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	found, err := OpenSeats(s.dir)
	if err == nil && maps.Equal(found.taken, s.taken) || raftlog.Inconclusive(err) {
		return "", err
	}
	return filepath.Join(s.dir, seatsFile), s.save(s.taken)
}

// RestoreCopies checks the list of the copies.
func (e *Engines) RestoreCopies() (string, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	noted, err := e.readNotes()
	if err != nil {
		return "", err
	}
	path, wants := filepath.Join(e.dir, copiesFile), slices.Sorted(maps.Keys(noted))
	var found []uint64
	err = readJSON(path, &found)
	slices.Sort(found)
	if err == nil && slices.Equal(found, wants) || raftlog.Inconclusive(err) {
		return "", err
	}
	data, _ := json.Marshal(wants) // it never fails
	return path, WriteFile(e.dir, copiesFile, data)
}

// readJSON leaves the value as it is if the file is missing.
func readJSON(path string, value any) error {
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	return json.Unmarshal(data, value)
}
