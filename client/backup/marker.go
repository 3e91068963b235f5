package backup

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
)

const (
	// markerName is the file that only an incomplete backup has. It lists the files that the
	// next backup may replace. No state file can have this name.
	markerName = "incomplete-backup.txt"
	markerHead = "This directory holds an incomplete backup of Perdure. The next backup replaces these files:\n"
)

// vacant returns an error if dir holds anything but an incomplete backup. listed has the files
// that a new backup may replace.
func vacant(ctx context.Context, dir Folder) (listed []string, err error) {
	files, err := dir.Files(ctx)
	if err != nil {
		return nil, fmt.Errorf("backup: %w", err)
	}
	if _, finished := files[manifestName]; finished {
		return nil, errorf(Occupied, "%s holds a backup; give another directory", dir)
	}
	_, marked := files[markerName]
	// A backup begins these two files before it has a marker. The manifest is empty until the end.
	delete(files, temporary(markerName))
	if files[temporary(manifestName)] == 0 {
		delete(files, temporary(manifestName))
	}
	others := slices.Sorted(maps.Keys(files))
	switch {
	case marked:
		return readMarker(ctx, dir)
	case slices.Contains(others, realmName):
		return nil, errorf(Occupied, "%s holds files that may be your own: it has %s, but neither %s nor %s; "+
			"give a new directory, or remove the files first if they are from an incomplete backup",
			dir, realmName, manifestName, markerName)
	case len(others) > 0:
		return nil, errorf(Occupied, "%s holds something else (%s); give a new directory", dir, others[0])
	}
	return nil, nil
}

// temporary returns the name that package wholefile gives a file until it is complete.
func temporary(name string) string { return "." + name + ".new" }

// readMarker returns the files that the marker lists. It ignores a last line that is cut off, because no file was written after it.
func readMarker(ctx context.Context, dir Folder) ([]string, error) {
	text, err := readText(ctx, dir, markerName)
	if err != nil {
		return nil, fmt.Errorf("backup: %w", err)
	}
	lines, ours := strings.CutPrefix(string(text), markerHead)
	if !ours && !strings.HasPrefix(markerHead, string(text)) {
		return nil, errorf(Occupied, "%s holds something else (%s); give a new directory", dir, markerName)
	}
	names := strings.Split(lines, "\n")
	return names[:len(names)-1], nil
}

// usedOnce is a folder that no later backup writes to. It needs no marker, which it might not be allowed to delete.
type usedOnce interface{ UsedOnce() }

// claim lists files in the marker before the backup writes them. If one of them exists and is not
// listed yet, it is not a file of a backup: then the error is [Occupied].
func (w *writer) claim(ctx context.Context, names ...string) error {
	if _, once := w.dir.(usedOnce); once {
		return nil
	}
	files, err := w.dir.Files(ctx)
	if err != nil {
		return fmt.Errorf("backup: %w", err)
	}
	listed := slices.Clone(w.listed)
	for _, name := range names {
		if slices.Contains(listed, name) {
			continue
		}
		for _, path := range []string{name, temporary(name)} {
			if _, exists := files[path]; exists {
				return errorf(Occupied, "%s holds %s, which is not from the incomplete backup there; "+
					"give a new directory, or move that file away first", w.dir, path)
			}
		}
		listed = append(listed, name)
	}
	if len(listed) == len(w.listed) {
		return nil
	}
	if err := writeText(ctx, w.dir, markerName, markerHead+strings.Join(listed, "\n")+"\n"); err != nil {
		return fmt.Errorf("backup: %w", err)
	}
	w.listed = listed
	return nil
}
