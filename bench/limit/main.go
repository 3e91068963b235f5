package main

import (
	"flag"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"time"

	"github.com/perdure/perdure/bench/limit/everyday"
	"github.com/perdure/perdure/bench/limit/program"
)

const (
	peerName = "limit"
	// serveWord is the first argument of a server.
	serveWord = "serve"
)

func main() {
	if len(os.Args) > 1 && os.Args[1] == serveWord {
		must(serve(os.Args[2:]))
		return
	}
	program.Main(peerName, run)
}

// options are the values of the flags.
type options struct {
	program.Options
	publishers    int
	batch, window int
	files         []string // kinds of files to try for the pipeline; the fastest is used
	segment       int64    // size of a file that is overwritten, in bytes
	trials        int      // runs with each kind of file, to choose the fastest
}

func parse(args []string, progress io.Writer) (options, error) {
	o := options{segment: segmentSize}
	table := program.Table{
		Name: peerName, About: "Our figures beside those of the naked pipeline.",
		Only: "everyday, 16x16/sync, publish/128/sync or publish_sync,1024", Quick: "three pairs of 2 s instead of five of 5 s",
		Known: slices.Concat(scenarios, durabilities, []string{peerName}),
	}
	for _, s := range everyday.Shapes {
		table.Known = append(table.Known, s.Name)
	}
	for _, s := range append([]int{everyday.Size}, sizes...) {
		table.Known = append(table.Known, strconv.Itoa(s))
	}
	var err error
	files, warmup := "", 0.0
	o.Options, err = table.Parse(args, progress, func(f *flag.FlagSet) {
		f.IntVar(&o.publishers, "publishers", 4, "publishers of scenario publish")
		f.IntVar(&o.batch, "batch", 64<<10, "bytes of a batch")
		f.IntVar(&o.window, "window", 8, "batches of a publisher that are not confirmed")
		f.Float64Var(&warmup, "warmup", 0, "seconds before the clock runs; two fifths of -seconds, 2 s at most, unless given")
		f.StringVar(&files, "files", filesNew, "files of the pipeline, except in everyday loads: new (cache or direct, the faster one), cache, direct or same")
	})
	if err == nil && warmup < 0 {
		err = &program.UsageError{Err: fmt.Errorf("-warmup %v: it cannot be negative", warmup)}
	}
	if err == nil && (o.publishers < 1 || o.batch < 1 || o.window < 1 || o.window > queued) {
		err = &program.UsageError{Err: fmt.Errorf("publishers, batch and window must be positive, and the window at most %d", queued)}
	}
	if err != nil {
		return o, err
	}
	if o.trials = 2; o.Quick {
		o.trials = 1
	}
	if warmup > 0 {
		o.Warm = time.Duration(warmup * float64(time.Second))
	}
	switch files {
	case filesNew:
		o.files = []string{filesCache, filesDirect}
	case filesCache, filesDirect, filesSame:
		o.files = []string{files}
	default:
		err = &program.UsageError{Err: fmt.Errorf("-files %s: it must be %s, %s, %s or %s", files, filesNew, filesCache, filesDirect, filesSame)}
	}
	return o, err
}
