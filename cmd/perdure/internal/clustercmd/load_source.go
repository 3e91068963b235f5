package clustercmd

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/cmd/perdure/internal/statecli"
	"github.com/perdure/perdure/store/statefile"
)

// stateSource is the file to load.
type stateSource struct {
	server   string // the server whose state directory has the file; empty: this machine
	file     string
	inBucket *statecli.File // the open file, if it is in a bucket
	stores   []string       // load only these stores; none: all
}

// opener returns a function that opens the file. The function can be called several times.
func (s *stateSource) opener(ctx context.Context, c *client.Client) (func() (io.ReadCloser, error), error) {
	open := func() (io.ReadCloser, error) { return admin.New(c).ReadState(ctx, s.server, s.file) }
	if s.server != "" {
		// Report a missing file before the cluster waits for it.
		if err := probe(open); err != nil {
			return nil, err
		}
	} else if s.inBucket != nil {
		open = func() (io.ReadCloser, error) { return s.inBucket.Open(ctx) }
	} else {
		open = func() (io.ReadCloser, error) { return openRegular(ctx, s.file) }
	}
	if len(s.stores) == 0 {
		return open, nil
	}
	// Pick trusts its input, so verify the file first.
	in, err := open()
	if err != nil {
		return nil, err
	}
	m, _, err := statefile.Verify(in, nil)
	if err = errors.Join(err, in.Close()); err != nil {
		return nil, fmt.Errorf("%s: %w", s.file, err)
	}
	for _, name := range s.stores {
		if !slices.ContainsFunc(m.Stores, func(st statefile.StoreSummary) bool { return st.Name == name }) {
			return nil, cli.Failuref("NO_SUCH_STORE", "%s has no store %q", s.file, name)
		}
	}
	return func() (io.ReadCloser, error) { return s.pick(open), nil }, nil
}

// probe reads the beginning of a file.
func probe(open func() (io.ReadCloser, error)) error {
	in, err := open()
	if err != nil {
		return err
	}
	if _, err = in.Read(make([]byte, 1)); errors.Is(err, io.EOF) {
		err = nil // the load itself reports an empty file
	}
	return errors.Join(err, in.Close())
}

// regular is an open regular file with a buffer.
type regular struct {
	io.Reader
	io.Closer
}

func openRegular(ctx context.Context, name string) (io.ReadCloser, error) {
	f, err := os.Open(name)
	if err != nil {
		return nil, fmt.Errorf("state file: %w", err)
	}
	info, err := f.Stat()
	if err == nil && !info.Mode().IsRegular() {
		err = fmt.Errorf("%s: it is read twice, and must be a file", name)
	}
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return regular{bufio.NewReaderSize(statecli.Until(ctx, f), 1<<20), f}, nil
}

// picked is a file with only the chosen stores. It is produced while it is read.
type picked struct {
	*io.PipeReader
	done chan struct{}
}

// Close implements [io.Closer]. It waits until the goroutine that produces the file has ended.
func (p *picked) Close() error {
	err := p.PipeReader.Close()
	<-p.done
	return err
}

// pick returns the file with only the chosen stores.
func (s *stateSource) pick(open func() (io.ReadCloser, error)) io.ReadCloser {
	in, out := io.Pipe()
	p := &picked{in, make(chan struct{})}
	go func() {
		defer close(p.done)
		var opened []io.Closer
		_, _, err := statefile.Pick(func() (io.Reader, error) {
			r, err := open()
			if err == nil {
				opened = append(opened, r)
			}
			return r, err
		}, out, s.stores...)
		for _, c := range opened {
			err = errors.Join(err, c.Close())
		}
		_ = out.CloseWithError(err) // always nil
	}()
	return p
}
