package contexts

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/internal/wholefile"
)

// maxBytes bounds the file. It has room for thousands of contexts.
const maxBytes = 1 << 20

// File is the content of the file of contexts.
type File struct {
	Current    string    // the selected context; empty if the user has not selected one
	SelectedAt time.Time // when the user selected it; zero if unknown
	Previous   string    // the context that was selected before, or None; empty if unknown
	Contexts   []Context

	text []byte // as it was read, for its comments
}

// Read reads the file at path. A missing file has no contexts.
func Read(path string) (*File, error) {
	in, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return &File{}, nil
	}
	if err != nil {
		return nil, err
	}
	defer in.Close() // it was only read
	text, err := io.ReadAll(io.LimitReader(in, maxBytes+1))
	if err != nil {
		return nil, err
	}
	if len(text) > maxBytes {
		return nil, fmt.Errorf("%s has more than %d bytes, so it is not a file of contexts", path, maxBytes)
	}
	if text, err = usertext.Decode(text); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	f, err := parse(bytes.ReplaceAll(text, []byte("\r\n"), []byte("\n")))
	if err != nil {
		return nil, fmt.Errorf("%s:%w", path, err)
	}
	return f, nil
}

// Change reads the file at path, calls change, and writes the result. It leaves the file unchanged
// after an error. If path is a symbolic link, the link stays.
func Change(path string, change func(*File) error) (err error) {
	if target, err := filepath.EvalSymlinks(path); err == nil {
		path = target
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	dir, err := os.OpenRoot(filepath.Dir(path))
	if err != nil {
		return err
	}
	defer dir.Close() // the file itself reports errors of writing
	// Create excludes other writers, so it comes before Read.
	out, err := wholefile.Create(dir, filepath.Base(path))
	if errors.Is(err, wholefile.ErrBusy) {
		return fmt.Errorf("another command changes %s at this moment; repeat this one", path)
	} else if err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	defer func() { err = errors.Join(err, out.Discard()) }() // does nothing after Commit
	f, err := Read(path)
	if err != nil {
		return err
	}
	if err := change(f); err != nil {
		return err
	}
	text, err := f.format()
	if err == nil && len(text) > maxBytes {
		err = fmt.Errorf("it would have more than %d bytes", maxBytes)
	}
	if err == nil {
		_, err = out.Write(text)
	}
	if err == nil {
		err = out.Commit()
	}
	// Some systems cannot sync a directory. The file is replaced nevertheless.
	if now, _ := os.ReadFile(path); err != nil && (len(text) == 0 || !bytes.Equal(now, text)) {
		return fmt.Errorf("write %s: %w", path, err)
	}
	return nil
}

// Names returns the names of all contexts, in the order of the file.
func (f *File) Names() []string {
	names := make([]string, len(f.Contexts))
	for i, c := range f.Contexts {
		names[i] = c.Name
	}
	return names
}

// Find returns a context. The error says which contexts there are.
func (f *File) Find(name string) (*Context, error) {
	names := f.Names()
	if i := slices.Index(names, name); i >= 0 {
		return &f.Contexts[i], nil
	}
	if len(names) == 0 {
		return nil, fmt.Errorf("no context %q, and no other one; perdure context create creates one", name)
	}
	return nil, fmt.Errorf("no context %q; there are: %s", name, strings.Join(names, ", "))
}

// Remove deletes a context, and the references to it.
func (f *File) Remove(name string) {
	f.Contexts = slices.DeleteFunc(f.Contexts, func(c Context) bool { return c.Name == name })
	if f.Current == name {
		f.Current, f.SelectedAt = "", time.Time{}
	}
	if f.Previous == name {
		f.Previous = ""
	}
}

// Select makes a context, or None, the current one.
func (f *File) Select(name string, now time.Time) {
	if before := cmp.Or(f.Current, None); before != name {
		f.Previous = before
	}
	f.Current, f.SelectedAt = name, now.UTC().Truncate(time.Millisecond)
	if name == None {
		f.Current, f.SelectedAt = "", time.Time{}
	}
}
