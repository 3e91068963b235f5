package states

import (
	"bufio"
	"io"
	"math"
	"slices"
	"strings"

	"github.com/perdure/perdure/store/statefile"
)

// The state with which a cluster begins may have stores that the cluster lacks: the realm was formed again
// from an older record, or the definition has changed since the save. The cluster loads the other stores.
// The surplus goes into a file that is set aside, where the status shows it.

// divide returns the stores of f that are among the given ones, and the others.
func (f *savedFile) divide(stores []string) (among, surplus []string) {
	for _, s := range f.manifest.Stores {
		if slices.Contains(stores, s.Name) {
			among = append(among, s.Name)
		} else {
			surplus = append(surplus, s.Name)
		}
	}
	return among, surplus
}

// fitting returns a file with those stores of f that the cluster has. The caller calls done when it
// has read the file. If the cluster has none of them, the definition is probably the wrong one. Then
// fitting returns f, whose load fails, so that the operator decides.
func (l *StartLoads) fitting(t *Target, f *savedFile, stores []string) (part *savedFile, done func(), err error) {
	among, surplus := f.divide(stores)
	if len(among) == 0 || len(surplus) == 0 {
		return f, func() {}, nil
	}
	const suffix = ".fitting" + movingSuffix
	name := fileStem(t.Cluster.Name, t.Service, len(suffix)) + suffix
	done = func() { l.s.Remove(name) }
	done() // an interrupted attempt may have left it
	if err = l.pick(f, name, among); err == nil {
		part, err = l.s.openSaved(name)
	}
	if err != nil {
		done()
		return nil, nil, err
	}
	return part, done, nil
}

// setAside writes the stores of f that are not among those of the cluster into a file of their own.
func (l *StartLoads) setAside(t *Target, f *savedFile, stores []string) error {
	_, surplus := f.divide(stores)
	hash := f.manifest.StateHash // so every attempt to load that state writes the same file
	name := Name{Kind: Surplus, ID: hash[:min(8, len(hash))]}.File(t.Cluster.Name, t.Service)
	if _, err := l.s.openSaved(name); err == nil || len(surplus) == 0 {
		return nil
	}
	if err := l.pick(f, name, surplus); err != nil {
		return err
	}
	l.s.options.Logger.Warn("the saved state has stores that the cluster lacks; they are set aside", "cluster", t.Cluster.Name, "stores", strings.Join(surplus, ", "), "file", name)
	return nil
}

// pick writes some stores of f into another file of the state directory.
func (l *StartLoads) pick(f *savedFile, name string, stores []string) error {
	if err := l.loadable(f); err != nil { // Pick trusts its input
		return err
	}
	in, err := l.s.dir.read(f.name)
	if err != nil {
		return err
	}
	defer func() { _ = in.Close() }() // it was only read
	out, done, err := l.s.dir.create(name)
	if err != nil {
		return err
	}
	_, _, err = statefile.Pick(func() (io.Reader, error) {
		return bufio.NewReaderSize(&stoppable{l.options.Stopping, io.NewSectionReader(in, 0, math.MaxInt64)}, chunkBytes), nil
	}, writerFunc(l.s.dir.into(out, name)), stores...)
	return done(err)
}

// writerFunc writes by calling a function.
type writerFunc func([]byte) error

// Write implements [io.Writer].
func (w writerFunc) Write(b []byte) (int, error) {
	if err := w(b); err != nil {
		return 0, err
	}
	return len(b), nil
}
