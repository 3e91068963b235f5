//go:build versions

package versions

import (
	"encoding/json"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/store/statefile"
)

// The releases up to 0.6 let a restored store continue with the id after the last one of its file. It now continues in a new epoch.
// So the fifth message after a file that ends at 60 is 65 in the golden facts, and 3:5 here. The ids of stored messages must not differ.

// fileEnds has the last ids of all stores in the state files of a release.
type fileEnds map[message.ID]bool

func endsOfFiles(t *testing.T, folder string) fileEnds {
	t.Helper()
	ends := fileEnds{}
	err := filepath.WalkDir(folder, func(path string, _ fs.DirEntry, err error) error {
		if err != nil || filepath.Ext(path) != ".state" {
			return err
		}
		file, err := os.Open(path)
		if err != nil {
			return err
		}
		defer func() { _ = file.Close() }()
		m, _, err := statefile.Verify(file, nil)
		if err != nil {
			return err
		}
		for _, s := range m.Stores {
			ends[s.LastID] = true
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return ends
}

// renumbered returns a fact with those numbers of want that are the same new messages.
func (ends fileEnds) renumbered(found, want any) any {
	switch found := found.(type) {
	case []any:
		if want, ok := want.([]any); ok {
			for i := range min(len(found), len(want)) {
				found[i] = ends.renumbered(found[i], want[i])
			}
		}
	case map[string]any:
		if want, ok := want.(map[string]any); ok {
			for key := range found {
				found[key] = ends.renumbered(found[key], want[key])
			}
		}
	default:
		if ends.sameNewMessage(idIn(found), idIn(want)) {
			return want
		}
	}
	return found
}

func (ends fileEnds) sameNewMessage(now, before message.ID) bool {
	return now.Epoch() > before.Epoch() && now.Counter() > 0 && ends[before-message.ID(now.Counter())]
}

// idIn returns the id that a value of JSON stands for, or 0.
func idIn(v any) message.ID {
	text, _ := v.(string)
	if number, ok := v.(json.Number); ok {
		text = number.String()
	}
	if n, err := strconv.ParseUint(text, 10, 64); err == nil {
		return message.ID(n)
	}
	id, _ := message.ParseID(text)
	return id
}
