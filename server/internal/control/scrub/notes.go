package scrub

import (
	"encoding/json"
	"errors"
	"io/fs"
	"log/slog"
	"maps"
	"math"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/perdure/perdure/server/internal/base/datadir"
)

// notesFile has a note for each copy in the data directory, as JSON.
const notesFile = "verified.json"

// ofServer is the number of no copy. Broken in its note says that a file is damaged, so the next process checks the files at once.
const ofServer = math.MaxUint64

// note is what a restart must not forget about the verification of a copy.
type note struct {
	// Due is when the next pass begins, or when the present one was to begin.
	Due time.Time `json:"due"`
	// The present pass has to read the entries from Next on and below Until. Until is 0 between passes.
	Next  uint64 `json:"next,omitempty"`
	Until uint64 `json:"until,omitempty"`
	// Damaged are the needed entries that are not repaired.
	Damaged []uint64 `json:"damaged,omitempty"`
	// Broken says that the last pass could not read the pages, or the positions of entries.
	Broken bool `json:"broken,omitempty"`
}

// notes are the content of notesFile. Losing them only restarts the verification, so errors are logged and no more.
type notes struct {
	dir    string
	logger *slog.Logger
	saving sync.Mutex // held while the file is written; it comes before mu

	mu struct {
		sync.Mutex
		byCopy map[uint64]note
		dirty  bool
	}
}

func readNotes(dir string, logger *slog.Logger) *notes {
	n := &notes{dir: dir, logger: logger}
	data, err := os.ReadFile(filepath.Join(dir, notesFile))
	if err == nil {
		err = json.Unmarshal(data, &n.mu.byCopy)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		logger.Warn("the verification of old data begins again", "file", notesFile, "err", err)
	}
	if err != nil || n.mu.byCopy == nil {
		n.mu.byCopy = map[uint64]note{}
	}
	return n
}

func (n *notes) get(copyID uint64) note {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.mu.byCopy[copyID]
}

func (n *notes) change(copyID uint64, f func(*note)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	c := n.mu.byCopy[copyID]
	f(&c)
	n.mu.byCopy[copyID], n.mu.dirty = c, true
}

// keep removes the notes of all copies but those for which wanted returns true.
func (n *notes) keep(wanted func(copyID uint64) bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	maps.DeleteFunc(n.mu.byCopy, func(id uint64, c note) bool {
		if id == ofServer {
			return !c.Broken
		}
		return !wanted(id)
	})
}

// save writes the file if a note has changed.
func (n *notes) save() {
	n.saving.Lock()
	defer n.saving.Unlock()
	n.mu.Lock()
	all, dirty := maps.Clone(n.mu.byCopy), n.mu.dirty
	n.mu.dirty = false
	n.mu.Unlock()
	if !dirty {
		return
	}
	data, err := json.Marshal(all)
	if err == nil {
		err = datadir.WriteFile(n.dir, notesFile, data)
	}
	if err != nil {
		n.logger.Warn("the progress of the verification of old data is not saved", "file", notesFile, "err", err)
	}
}
