package lean

import (
	"bytes"
	"encoding/binary"
	"testing"

	"google.golang.org/grpc/mem"
)

// spoiler is a pool that counts the buffers in use, and clears those that come back.
type spoiler struct{ used int }

func (p *spoiler) Get(n int) *[]byte {
	p.used++
	return new(make([]byte, n))
}

func (p *spoiler) Put(b *[]byte) {
	p.used--
	clear(*b)
}

// Each buffer of an encoded message goes back once, and only after its last byte was read.
func TestAdoptedBuffers(t *testing.T) {
	const size = 5000
	for _, count := range []int{0, 1, leastAdopted / size, leastAdopted/size + 1, 100} {
		var pool spoiler
		var parts mem.BufferSlice
		for i := range count {
			parts = append(parts, mem.Copy(bytes.Repeat([]byte{byte(i + 1)}, size), &pool))
		}
		want := append(binary.BigEndian.AppendUint32([]byte{0}, uint32(count*size)), parts.Materialize()...)
		var out outbox
		var got buffer
		out.add(new(adopt(parts)))
		if copied := pool.used == 0; copied != (count*size < leastAdopted) {
			t.Errorf("%d buffers: the outbox has %d of them", count, pool.used)
		}
		for out.size > 0 {
			out.moveTo(&got, min(out.size, 3000))
		}
		if !bytes.Equal(got.b, want) || pool.used != 0 {
			t.Errorf("%d buffers: %d have not gone back, or the bytes differ", count, pool.used)
		}
	}
}
