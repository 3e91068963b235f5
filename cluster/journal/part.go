package journal

import (
	"fmt"
	"hash/crc32"

	"github.com/bytedance/gopkg/lang/dirtmake"
)

// sumBlock is how many bytes one checksum of Sums covers. Smaller blocks need more memory,
// and larger ones make ReadPart read more bytes that its caller does not want.
const sumBlock = 1 << 10

// Sums has a checksum for each block of a record's data. On disk a record has one
// checksum, which cannot verify a part. Sums exist only in memory, and never change.
type Sums []uint32

// NewSums computes the checksums of data, which the caller knows to be intact.
func NewSums(data []byte) Sums {
	sums := make(Sums, (len(data)+sumBlock-1)/sumBlock)
	for i := range sums {
		sums[i] = blockSum(data, i)
	}
	return sums
}

func blockSum(data []byte, i int) uint32 {
	return crc32.Checksum(data[i*sumBlock:min((i+1)*sumBlock, len(data))], castagnoli)
}

// ReadPart returns the bytes [from, to) of the data of the record at p. It reads only the
// blocks that hold them, and returns a CorruptError if one does not match sums. So it needs
// no header to tell the record from the former content of a reused file.
func (j *Journal) ReadPart(p Position, sums Sums, from, to int) ([]byte, error) {
	if from < 0 || from > to || to > min(int(p.Length), len(sums)*sumBlock) {
		return nil, fmt.Errorf("journal: the record at %v with %d checksums has no bytes from %d to %d", p, len(sums), from, to)
	}
	first, end := from/sumBlock, (to+sumBlock-1)/sumBlock
	start := first * sumBlock
	size := min(end*sumBlock, int(p.Length)) - start
	b := dirtmake.Bytes(size, size) // not cleared: all of it is read into
	at := Position{Segment: p.Segment, Offset: p.Offset + recordHeader + uint32(start)}
	if _, err := j.readAt(b, at); err != nil {
		return nil, err
	}
	for i, sum := range sums[first:end] {
		if blockSum(b, i) != sum {
			return nil, &CorruptError{Segment: p.Segment, Offset: int64(p.Offset), What: "a part of the data has a wrong checksum"}
		}
	}
	return b[from-start : to-start : to-start], nil
}
