package clustercmd

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"

	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/store/statefile"
)

// watched is a reader that fails after ctx has ended.
type watched struct {
	ctx context.Context
	in  io.Reader
}

func (w watched) Read(b []byte) (int, error) {
	if err := w.ctx.Err(); err != nil {
		return 0, err
	}
	return w.in.Read(b)
}

// StateFile is an open state file, which can be read several times.
type StateFile struct {
	OfSeries bool // the program has chosen it among the backups of a series

	ctx     context.Context
	name    string
	size    uint64
	open    func(context.Context) (io.ReadCloser, error) // at the first byte
	release func() error
	reading io.Closer  // what Start has opened last, or nil
	meter   *cli.Meter // nil if the caller shows no progress
}

// ReadState returns the state file in an open file. Reading it fails after ctx has ended.
func ReadState(ctx context.Context, f *os.File) *StateFile {
	s := &StateFile{ctx: ctx, name: f.Name(), release: f.Close, open: func(context.Context) (io.ReadCloser, error) {
		if _, err := f.Seek(0, io.SeekStart); err != nil {
			return nil, fmt.Errorf("it is read twice, and must be a file: %w", err)
		}
		return io.NopCloser(f), nil
	}}
	if info, err := f.Stat(); err == nil {
		s.size = uint64(info.Size())
	}
	return s
}

// Name returns the path or the address.
func (f *StateFile) Name() string { return f.name }

// Close closes the file.
func (f *StateFile) Close() error {
	f.endReading()
	return f.release()
}

func (f *StateFile) endReading() {
	if f.reading != nil {
		_ = f.reading.Close() // it was only read
		f.reading = nil
	}
}

// Show makes a meter show how much of the file is read from now on, as the work what.
func (f *StateFile) Show(m *cli.Meter, what string) {
	f.meter = m
	m.Update(func(s *cli.Step) { *s = cli.Step{What: what, Total: f.size} })
}

// Start returns a reader that begins at the first byte. The previous one ends.
func (f *StateFile) Start() (io.Reader, error) {
	f.endReading()
	in, err := f.open(f.ctx)
	if err != nil {
		return nil, fmt.Errorf("state file: %w", err)
	}
	f.reading = in
	return f.meter.Reader(bufio.NewReaderSize(watched{f.ctx, in}, 1<<20)), nil
}

// Verify reads and checks the whole file.
func (f *StateFile) Verify() (*statefile.Manifest, statefile.Totals, error) {
	in, err := f.Start()
	if err != nil {
		return nil, statefile.Totals{}, err
	}
	m, totals, err := statefile.Verify(in, nil)
	if err != nil {
		err = fmt.Errorf("%s: %w", f.Name(), err)
	}
	return m, totals, err
}
