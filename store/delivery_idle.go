package store

import "encoding/binary"

// A leader announces that it delivers, with a Watermark. The next leader then counts one possible delivery for each message up to
// the watermark, and new messages raise that. So a restart would mark a backlog that no subscriber has ever seen.
//
// An Idle withdraws the announcement. The invariant: the log has the end of each delivery before the Idle, and the leader
// delivers nothing afterwards until a new Watermark is applied. So the next leader counts exactly what this one would count.
//
// For example, the last subscriber leaves, 5,000 messages arrive, and the server restarts. None of them is a redelivery.

const idleLen = 1 + 8

// AppendIdle appends an Idle, which needs [LevelIdle].
func AppendIdle(dst []byte, durable uint64) []byte {
	return binary.LittleEndian.AppendUint64(append(dst, kindIdle), durable)
}

func (m *Machine) applyIdle(c []byte) Result {
	if m.level < LevelIdle {
		return m.tooLow(&commandKinds[kindIdle])
	}
	if len(c) != idleLen {
		return invalid("an idle durable is cut off or too long")
	}
	id := binary.LittleEndian.Uint64(c[1:])
	d := m.byID[id]
	if d == nil {
		return noDurable(id)
	}
	d.touch()
	d.handing = false
	return Result{Durable: id}
}

// Announced reports whether the present leader has announced that it delivers.
func (v Durable) Announced() bool { return v.d.handing }
