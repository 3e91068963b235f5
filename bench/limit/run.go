package main

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/perdure/perdure/bench/limit/ours"
	"github.com/perdure/perdure/bench/limit/ratio"
)

// run runs the program. If one load fails, it measures the others first, and returns
// the error at the end.
func run(ctx context.Context, args []string, out, progress io.Writer) (err error) {
	o, err := parse(args, progress)
	if err != nil {
		return err
	}
	binary, err := ours.Open(ctx, o.Perdure)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, binary.Close()) }()
	var rows []ratio.Row
	var failed []error
	for _, durability := range durabilities {
		for _, l := range o.loads(durability) {
			if ctx.Err() != nil {
				break // Print reports the interruption, once
			}
			more, err := o.compare(ctx, perdure{binary}, l)
			rows = append(rows, more...)
			if err != nil && ctx.Err() == nil {
				failed = append(failed, fmt.Errorf("%v: %w", l.Load, err))
			}
		}
	}
	return o.Print(ctx, out, rows, failed)
}

// compare measures one load on perdure and on the pipeline, in turns. Short trials
// choose the setup with which the pipeline is fastest.
func (o options) compare(ctx context.Context, us perdure, l load) ([]ratio.Row, error) {
	var paths []ratio.Path
	for _, s := range o.setups(l) {
		paths = append(paths, ratio.Path{Name: s.String(), Run: o.tell(peerName+", files "+s.String(), l, func(ctx context.Context, l load) (ratio.Figures, error) {
			return runPipeline(ctx, s, l)
		})})
	}
	fastest, err := ratio.Best(ctx, o.trials, ratio.MsgsPerSecond, paths)
	if err != nil {
		return nil, err
	}
	a, b, err := ratio.Alternate(ctx, o.Runs, o.tell("perdure", l, us.run), fastest.Run)
	if err != nil {
		return nil, err
	}
	rows, err := ratio.Rows(l.Load, peerName, l.only(a), l.only(b))
	for i := range rows {
		rows[i].PeerPath = fastest.Name
	}
	return rows, err
}

// setups returns the setups to try. An everyday load keeps no message for long, so its servers may
// overwrite a small file. With one round on its way it gathers most, and with several it waits least.
func (o options) setups(l load) []setup {
	if l.everyday != nil {
		size := min(o.segment, queueSegmentSize)
		several := setup{filesSame, size, queueRounds}
		if l.everyday.Rate > 0 { // trials cannot tell, because both reach the rate
			return []setup{several}
		}
		return []setup{{filesSame, size, 1}, several}
	}
	var all []setup
	for _, files := range o.files {
		all = append(all, setup{files: files, size: o.segment})
	}
	return all
}

// tell runs one side, and prints its result as progress.
func (o options) tell(who string, l load, run func(context.Context, load) (ratio.Figures, error)) ratio.Run {
	return func(ctx context.Context) (ratio.Figures, error) {
		f, err := run(ctx, l)
		if err == nil {
			fmt.Fprintf(o.Progress, "%v %s: %v\n", l.Load, who, f)
		}
		return f, err
	}
}
