package salvage

import (
	"errors"
	"io"
	"os"
	"path/filepath"

	"github.com/perdure/perdure/cluster/raftlog"
	"github.com/perdure/perdure/realm/catalog"
)

// InDirectory finds the batches in the directory of a log engine. It uses the view of the realm in the directory above,
// if that is whole. The caller closes the files after the last read.
func InDirectory(dir string) (_ *Found, files io.Closer, err error) {
	entries, damaged, files, err := raftlog.Salvage(dir)
	if err != nil {
		return nil, nil, err
	}
	var view *catalog.View
	if data, err := os.ReadFile(dir + string(filepath.Separator) + filepath.Join("..", catalog.ViewFile)); err == nil { // dir may be a link
		view, _ = catalog.DecodeView(data)
	}
	found, err := Find(entries, view, 0)
	if err != nil {
		return nil, nil, errors.Join(err, files.Close())
	}
	found.Damaged += damaged
	return found, files, nil
}
