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
	ctx context.Context
	*os.File
	meter *cli.Meter // nil if the caller shows no progress
}

// ReadState returns the state file in an open file. Reading it fails after ctx has ended.
func ReadState(ctx context.Context, f *os.File) *StateFile { return &StateFile{ctx: ctx, File: f} }

// Show makes a meter show how much of the file is read from now on, as the work what.
func (f *StateFile) Show(m *cli.Meter, what string) {
	step := cli.Step{What: what}
	if info, err := f.Stat(); err == nil {
		step.Total = uint64(info.Size())
	}
	f.meter = m
	m.Update(func(s *cli.Step) { *s = step })
}

func openState(ctx context.Context, name string) (*StateFile, error) {
	f, err := os.Open(name)
	if err != nil {
		return nil, fmt.Errorf("state file: %w", err)
	}
	return ReadState(ctx, f), nil
}

// Start returns a reader that begins at the first byte.
func (f *StateFile) Start() (io.Reader, error) {
	if _, err := f.Seek(0, io.SeekStart); err != nil {
		return nil, fmt.Errorf("state file: it is read twice, and must be a file: %w", err)
	}
	return f.meter.Reader(bufio.NewReaderSize(watched{f.ctx, f.File}, 1<<20)), nil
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
