package cluster

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	pb "go.etcd.io/raft/v3/raftpb"
)

// A snapshot on the wire is a series of records: kind (1), then for a page the
// lengths of key and value (4 each) and both, for an entry its index (8), length
// (4) and data, and at the end the number of records (8). The transport checks
// sums. The end record distinguishes a whole stream from one that was cut off.
//
// If the receiver has offered entries of an earlier snapshot, the first record says which
// of them it keeps: the number of ranges (4), and for each the first index and the one
// behind the last (8 each). Only a receiver that offers something gets this record.
const (
	snapshotPage  = 1
	snapshotEntry = 2
	snapshotEnd   = 3
	snapshotKept  = 4

	// maxSnapshotPage bounds a page; machines keep theirs far smaller.
	maxSnapshotPage = 16 << 20
)

var (
	errSnapshot = errors.New("cluster: malformed snapshot")
	errCutOff   = errors.New("cluster: the snapshot was cut off")
)

// Capture pins the state at an entry that this replica has applied, no earlier than
// now. The group only makes a checkpoint and continues. While the replica installs a
// snapshot, Capture fails with [ErrInstalling]. The caller must close the capture
// before the log is closed.
func (g *Group) Capture(ctx context.Context) (Capture, error) {
	var err error
	if e := g.Do(ctx, func(now Now) { err = g.replica.CheckpointNow(now) }); e != nil {
		return nil, e
	}
	if err != nil {
		return nil, err
	}
	return g.log.Capture()
}

// capture makes a checkpoint and pins it, to be streamed to a replica that is too far
// behind.
func (r *Replica) capture(m *pb.Message) (SnapshotSend, error) {
	// Raft may have asked for this snapshot some entries ago. A newer one serves as well.
	meta := m.GetSnapshot().GetMetadata()
	meta.Index, meta.Term, meta.ConfState = new(r.applied), new(r.appliedT), r.confState
	if err := r.CheckpointNow(r.now); err != nil {
		return SnapshotSend{}, err
	}
	c, err := r.log.Capture()
	if err != nil {
		return SnapshotSend{}, fmt.Errorf("cluster: group %d: capture at %d: %w", r.opts.Group, r.applied, err)
	}
	s := SnapshotSend{Message: m, Capture: c}
	r.machine.Live(Range{0, r.applied + 1}, func(index uint64) { s.Live = extend(s.Live, index) })
	return s, nil
}

// outgoing is a snapshot that is being sent.
type outgoing struct {
	capture Capture
	live    []Range
	// pace, if not nil, is called between small pieces with the bytes that were written
	// since. It may wait. resumes says that the receiver can resume.
	pace func(bytes int, resumes bool) error
	// stale, if not nil, is called at the end. An error ends the stream before the receiver
	// can install the snapshot. It is called only if the receiver can resume.
	stale func() error

	resumes bool
	b       *bufio.Writer
	head    [13]byte
	records uint64
	unpaced int
}

// paceBytes is how much is written between two calls of pace.
const paceBytes = 256 << 10

func writeSnapshot(w io.Writer, c Capture, live []Range) error {
	return (&outgoing{capture: c, live: live}).stream(w)
}

// stream writes the whole snapshot.
func (o *outgoing) stream(w io.Writer) error {
	o.b = bufio.NewWriterSize(w, 256<<10)
	live := o.live
	if from, ok := w.(Offered); ok {
		o.resumes = true
		kept, err := o.answer(from)
		if err != nil {
			return err
		}
		live = without(live, kept)
	}
	err := o.capture.Pages(func(key, value []byte) error {
		o.head[0] = snapshotPage
		binary.LittleEndian.PutUint32(o.head[1:], uint32(len(key)))
		binary.LittleEndian.PutUint32(o.head[5:], uint32(len(value)))
		return o.write(9, key, value)
	})
	if err != nil {
		return err
	}
	err = o.capture.Entries(live, func(index uint64, data []byte) error {
		o.head[0] = snapshotEntry
		binary.LittleEndian.PutUint64(o.head[1:], index)
		binary.LittleEndian.PutUint32(o.head[9:], uint32(len(data)))
		return o.write(13, data)
	})
	if err != nil {
		return err
	}
	if o.resumes && o.stale != nil {
		if err := o.stale(); err != nil {
			return errors.Join(err, o.b.Flush()) // the receiver keeps what arrives
		}
	}
	o.head[0] = snapshotEnd
	binary.LittleEndian.PutUint64(o.head[1:], o.records)
	if err := o.write(9); err != nil {
		return err
	}
	return o.b.Flush()
}

// answer waits for the receiver's offer, and says which of the offered entries this
// snapshot needs.
func (o *outgoing) answer(from Offered) (kept []Range, err error) {
	offer, err := from.Offered()
	if err != nil || len(offer) == 0 {
		return nil, err
	}
	held, err := parseHeld(offer)
	if err != nil {
		return nil, err
	}
	if kept, err = held.needed(o.capture, o.live); err != nil {
		return nil, err
	}
	o.head[0] = snapshotKept
	binary.LittleEndian.PutUint32(o.head[1:], uint32(len(kept)))
	return kept, o.write(5, appendRanges(nil, kept))
}

// write writes a record: the first n bytes of the head, and the other parts.
func (o *outgoing) write(n int, parts ...[]byte) error {
	o.records++
	o.unpaced += n
	if _, err := o.b.Write(o.head[:n]); err != nil {
		return err
	}
	for _, p := range parts {
		o.unpaced += len(p)
		if _, err := o.b.Write(p); err != nil {
			return err
		}
	}
	if o.unpaced < paceBytes || o.pace == nil {
		return nil
	}
	written := o.unpaced
	o.unpaced = 0
	return o.pace(written, o.resumes)
}

// incoming is a snapshot that is being received, or was cut off.
type incoming struct {
	to      Receiver
	held    heldEntries
	offered bool                 // the stream must begin with the entries to keep
	meta    *pb.SnapshotMetadata // of the stream
}

func readSnapshot(r io.Reader, in Receiver) error { return (&incoming{to: in}).read(r) }

// read reads the whole snapshot.
func (in *incoming) read(r io.Reader) error {
	b := bufio.NewReaderSize(r, 256<<10)
	var head [12]byte
	for records := uint64(0); ; records++ {
		kind, err := b.ReadByte()
		if err != nil {
			return fmt.Errorf("%w at record %d: %w", errCutOff, records, err)
		}
		if in.offered != (kind == snapshotKept) {
			return fmt.Errorf("%w: record %d is of kind %d", errSnapshot, records, kind)
		}
		switch kind {
		case snapshotKept:
			err = in.kept(b, head[:4])
		case snapshotPage:
			err = in.page(b, head[:8])
		case snapshotEntry:
			err = in.entry(b, head[:12])
		case snapshotEnd:
			if err := fill(b, head[:8]); err != nil {
				return err
			}
			if n := binary.LittleEndian.Uint64(head[:]); n != records {
				return fmt.Errorf("%w: %d records, %d were sent", errSnapshot, records, n)
			}
			return nil
		default:
			err = fmt.Errorf("unknown kind %d", kind)
		}
		if errors.Is(err, errCutOff) {
			return err
		}
		if err != nil {
			return fmt.Errorf("%w: record %d: %w", errSnapshot, records, err)
		}
	}
}

// kept makes the receiver of an interrupted snapshot that of this one.
func (in *incoming) kept(b io.Reader, head []byte) error {
	if err := fill(b, head); err != nil {
		return err
	}
	n := binary.LittleEndian.Uint32(head)
	if n > maxHeld {
		return fmt.Errorf("%d ranges, at most %d", n, maxHeld)
	}
	buf := make([]byte, n*rangeSize)
	if err := fill(b, buf); err != nil {
		return err
	}
	ranges, err := parseRanges(buf)
	if err != nil {
		return err
	}
	drop, err := in.held.keep(ranges)
	if err != nil {
		return err
	}
	in.offered = false
	return in.to.(Resumer).Resume(in.meta, drop)
}

func (in *incoming) page(b io.Reader, head []byte) error {
	if err := fill(b, head); err != nil {
		return err
	}
	key, value := binary.LittleEndian.Uint32(head), binary.LittleEndian.Uint32(head[4:])
	if uint64(key)+uint64(value) > maxSnapshotPage {
		return fmt.Errorf("a page of %d bytes, at most %d", uint64(key)+uint64(value), maxSnapshotPage)
	}
	buf := make([]byte, key+value)
	if err := fill(b, buf); err != nil {
		return err
	}
	return in.to.Page(buf[:key:key], buf[key:])
}

func (in *incoming) entry(b io.Reader, head []byte) error {
	if err := fill(b, head); err != nil {
		return err
	}
	n := binary.LittleEndian.Uint32(head[8:])
	if n > MaxCommand+entryHeaderSize+entryTraceSize+mergeTarget {
		return fmt.Errorf("an entry of %d bytes", n)
	}
	data := make([]byte, n)
	if err := fill(b, data); err != nil {
		return err
	}
	index := binary.LittleEndian.Uint64(head)
	if err := in.to.Entry(index, data); err != nil {
		return err
	}
	in.held.add(index, data)
	return nil
}

// fill reads exactly as much as buf holds.
func fill(b io.Reader, buf []byte) error {
	if _, err := io.ReadFull(b, buf); err != nil {
		return fmt.Errorf("%w: %w", errCutOff, err)
	}
	return nil
}
