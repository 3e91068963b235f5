package stored

import (
	"cmp"
	"errors"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/store"
)

// Compacts returns the commands that move the batches of a sweep. It leaves out a batch that it cannot
// read, and returns the first such error together with the commands for the others.
func Compacts(log Log, list []store.Sparse) (commands [][]byte, failed error) {
	var c, data []byte
	var entry uint64 // that data and unread belong to
	var unread error
	for i := range list {
		b := &list[i]
		if b.Index != entry {
			entry = b.Index
			data, unread = log.Command(entry)
		}
		err := unread
		if err == nil {
			c, err = store.AppendCompact(c, b, data)
		}
		if !errors.Is(err, cluster.ErrCollected) {
			failed = cmp.Or(failed, err)
		}
		if len(c) >= store.CompactBytes || len(c) > 0 && i == len(list)-1 {
			commands, c = append(commands, c), nil
		}
	}
	return commands, failed
}
