package store

import "encoding/binary"

// Delays tells the delays of a command from its delivery times. A batch has only delivery times, because its publisher adds
// each delay to the cluster time. But a delay must not follow a clock that is set afterwards.
type Delays struct {
	From  int64  // the rest of a delay is its delivery time less this
	Marks []byte // bit i%8 of byte i/8 says that message i has a delay; the messages of all batches count, in their order
}

// delaysHeader is the length of a Delays without its marks and its command: from i64, and the length of the marks u32.
const delaysHeader = 1 + 8 + 4

// AppendDelays appends the beginning of a Delays, which needs [LevelSteady]. A PublishControl or a Transact must follow.
// It has its usual effect and result.
func AppendDelays(dst []byte, d Delays) []byte {
	le := binary.LittleEndian
	dst = le.AppendUint64(append(dst, kindDelays), uint64(d.From))
	return append(le.AppendUint32(dst, uint32(len(d.Marks))), d.Marks...)
}

// splitDelays returns the parts of a Delays. It returns any other command, and a Delays that is cut off, as it is.
func splitDelays(c []byte) (d Delays, command []byte) {
	if len(c) < delaysHeader || c[0] != kindDelays {
		return d, c
	}
	le := binary.LittleEndian
	n, rest := uint64(le.Uint32(c[1+8:])), c[delaysHeader:]
	if n >= uint64(len(rest)) || rest[n] != kindPublishControl && rest[n] != kindTransact {
		return d, c
	}
	return Delays{From: int64(le.Uint64(c[1:])), Marks: rest[:n]}, rest[n:]
}

// applyDelays applies a Delays.
func (m *Machine) applyDelays(c []byte, index uint64, offset uint32) (Result, error) {
	if m.level < LevelSteady {
		return m.tooLow(&commandKinds[kindDelays]), nil
	}
	d, command := splitDelays(c)
	if d.From <= 0 {
		return invalid("delays are cut off, count from no time, or have no messages"), nil
	}
	m.scratch.delays = d
	r, err := m.apply(command, index, offset+uint32(len(c)-len(command)))
	m.scratch.delays = Delays{}
	return r, err
}

// has reports whether a message of the command has a delay.
func (d *Delays) has(i int) bool { return i/8 < len(d.Marks) && d.Marks[i/8]>>(i%8)&1 != 0 }

// until returns the rest of a delay with this delivery time.
func (d *Delays) until(at int64) int64 { return min(max(at, d.From)-d.From, maxTTL) }
