package client

import (
	"context"
	"errors"
	"io/fs"
	"strings"

	"google.golang.org/protobuf/proto"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	tablepb "github.com/perdure/perdure/api/table/v1"
	"github.com/perdure/perdure/client/internal/clienterr"
)

// tableStart is a source of rows with which a recovery can start.
type tableStart struct {
	name string
	own  bool // the rows are the table's own, so they continue its log
	load func() (*tableRows, error)
}

// recover brings the table up to date. It uses the first source after whose rows the store has every
// message.
func (f *tableFeed) recover(ctx context.Context, head *perdurepb.BrowseOpened) error {
	if f.rows != nil && f.rows.begin.Lineage == head.Lineage && pastFork(f.rows.position, head) == nil {
		if err := f.reader(f.rows, f.commit).catchUp(ctx); !isStoreGap(err) {
			return err // without a gap, the queries need no new snapshot
		}
	}
	f.distrust()
	var reasons []string
	var best *tableRows // the most advanced rows before a gap
	var bestStart tableStart
	for _, start := range f.starts(ctx, head) {
		rows, err := start.load()
		if err == nil {
			err = pastFork(rows.position, head)
		}
		if err == nil {
			if err = f.complete(ctx, start, rows, false); !isStoreGap(err) {
				return err
			}
			if best == nil || rows.position > best.position {
				best, bestStart = rows, start
			}
		}
		if !errors.Is(err, errNoTableLog) && ctx.Err() == nil {
			f.logger.Warn("table cannot recover from a source", "source", start.name, "err", tableReason(err))
		}
		reasons = append(reasons, start.name+" ("+tableReason(err)+")")
	}
	if f.cfg.acceptGaps {
		return f.complete(ctx, bestStart, best, true)
	}
	return clienterr.Refusal(ErrTableGap, nil, "no source has all messages of store %q; tried %s; name a peer that has the table, or accept gaps",
		head.Store, strings.Join(reasons, ", "))
}

// starts returns the sources in the order in which to try them. The last one always returns rows.
func (f *tableFeed) starts(ctx context.Context, head *perdurepb.BrowseOpened) (starts []tableStart) {
	want := &tablepb.Begin{Store: head.Store, KeyField: f.cfg.key, Lineage: head.Lineage}
	if f.rows != nil {
		starts = append(starts, tableStart{"memory", true, func() (*tableRows, error) { return f.t.copyRows(), sameHistory(f.rows.begin, want) }})
	} else if f.log != nil {
		starts = append(starts, tableStart{"log", true, func() (*tableRows, error) { return f.readLog(want) }})
	}
	if f.cfg.peers != nil {
		for _, address := range f.cfg.peers.addresses {
			starts = append(starts, tableStart{"peer " + address, false, func() (*tableRows, error) { return f.copyPeer(ctx, address, want, head.LastId) }})
		}
	}
	return append(starts, tableStart{"store", false, func() (*tableRows, error) { return newTableRows(want), nil }})
}

// complete adds the later messages of the store to rows, and installs them.
func (f *tableFeed) complete(ctx context.Context, start tableStart, rows *tableRows, skips bool) error {
	r := f.reader(rows, func(frame *tablepb.Frame) error {
		rows.apply(frame)
		return nil
	})
	r.skips = skips
	if err := r.catchUp(ctx); err != nil {
		return err
	}
	rows.begin = proto.CloneOf(rows.begin)
	rows.begin.Gaps += r.gaps
	if f.log != nil && !start.own {
		if err := f.log.Reject(); err != nil {
			return f.logError(err)
		}
	}
	return f.install(rows, start.name)
}

var errNoTableLog = errors.New("there is none")

// readLog returns the rows of the log.
func (f *tableFeed) readLog(want *tablepb.Begin) (*tableRows, error) {
	l := tableLoader{want: want}
	switch ignored, err := f.log.Read(l.take); {
	case errors.Is(err, fs.ErrNotExist):
		return nil, errNoTableLog
	case err != nil:
		return nil, err
	case !l.complete:
		return nil, errors.New("its snapshot is damaged")
	case ignored > 0:
		f.logger.Warn("table ignores the torn or damaged end of its log", "dir", f.cfg.dir, "bytes", ignored)
	}
	return l.rows, nil
}

// copyPeer returns the rows of a peer. They include the message last. The table's durable has all
// later ones, so the store needs no retention.
func (f *tableFeed) copyPeer(ctx context.Context, address string, want *tablepb.Begin, last uint64) (*tableRows, error) {
	l := tableLoader{want: want}
	err := f.cfg.peers.stream(ctx, address, &tablepb.QueryRequest{Lineage: want.Lineage, AtLeast: last}, func(frame *tablepb.Frame) error {
		if err := l.take(frame); err != nil || !l.complete {
			return err
		}
		return errQueryOver
	})
	if !errors.Is(err, errQueryOver) {
		return nil, err
	}
	return l.rows, nil
}
