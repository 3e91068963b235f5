package statecli

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"

	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/store/statefile"
)

// Until returns a reader that fails after ctx has ended.
func Until(ctx context.Context, in io.Reader) io.Reader { return watched{ctx, in} }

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

// File is an open state file, which can be read several times.
type File struct {
	OfSeries bool // the program has chosen it among the backups of a series

	Ctx     context.Context
	name    string
	size    uint64
	Open    func(context.Context) (io.ReadCloser, error) // at the first byte
	release func() error
	reading io.Closer  // what Start has opened last, or nil
	meter   *cli.Meter // nil if the caller shows no progress
}

// Read returns the state file in an open file. Reading it fails after ctx has ended.
func Read(ctx context.Context, f *os.File) *File {
	s := &File{Ctx: ctx, name: f.Name(), release: f.Close, Open: func(context.Context) (io.ReadCloser, error) {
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
func (f *File) Name() string { return f.name }

// Close closes the file.
func (f *File) Close() error {
	f.endReading()
	return f.release()
}

func (f *File) endReading() {
	if f.reading != nil {
		_ = f.reading.Close() // it was only read
		f.reading = nil
	}
}

// Show makes a meter show how much of the file is read from now on, as the work what.
func (f *File) Show(m *cli.Meter, what string) {
	f.meter = m
	m.Update(func(s *cli.Step) { *s = cli.Step{What: what, Total: f.size} })
}

// Start returns a reader that begins at the first byte. The previous one ends.
func (f *File) Start() (io.Reader, error) {
	f.endReading()
	in, err := f.Open(f.Ctx)
	if err != nil {
		return nil, fmt.Errorf("state file: %w", err)
	}
	f.reading = in
	return f.meter.Reader(bufio.NewReaderSize(watched{f.Ctx, in}, 1<<20)), nil
}

// Verify reads and checks the whole file.
func (f *File) Verify() (*statefile.Manifest, statefile.Totals, error) {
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
