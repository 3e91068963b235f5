package messagecmd

import (
	"bytes"
	"context"
	"io"
	"math"
	"os"
	"sync"

	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/internal/usertext"
)

// countLines gives a meter the number of lines of an input, if that is a regular file. It counts
// them while the command works, and does not move the position in the file. The caller calls stop.
func countLines(ctx context.Context, in io.Reader, meter *cli.Meter) (stop func()) {
	f, ok := in.(*os.File)
	if !ok || meter == nil {
		return func() {}
	}
	if info, err := f.Stat(); err != nil || !info.Mode().IsRegular() {
		return func() {}
	}
	ctx, cancel := context.WithCancel(ctx)
	var counting sync.WaitGroup
	counting.Go(func() {
		text, buffer := usertext.NewReader(io.NewSectionReader(f, 0, math.MaxInt64)), make([]byte, 64<<10)
		for lines := 0; ctx.Err() == nil; {
			n, err := text.Read(buffer)
			lines += bytes.Count(buffer[:n], []byte("\n"))
			if err == io.EOF {
				meter.Update(func(s *cli.Step) { s.Total = uint64(lines) })
			}
			if err != nil {
				return // the command itself reports errors of its input
			}
		}
	})
	return func() {
		cancel()
		counting.Wait()
	}
}
