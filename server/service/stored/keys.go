package stored

import (
	"github.com/cespare/xxhash/v2"

	"github.com/perdure/perdure/durable/dispatch"
	"github.com/perdure/perdure/server/service"
)

// Keys returns the messages of u that have a key, for [service.Core.Learn].
func Keys(log Log, u service.Unread) (keyed []dispatch.Keyed, err error) {
	read := Reader{Log: log}
	var key, names []byte
	for _, f := range u.Found {
		b, err := read.Batch(f.Batch)
		if lost(err) {
			continue
		}
		if err != nil {
			return nil, err
		}
		keys := b.Keys(u.Field)
		for _, r := range f.Runs {
			for id := r.First; id <= r.Last; id++ {
				if key = keys.OrderKey(int(id-f.First), key[:0]); len(key) > 0 {
					from := len(names)
					names = append(names, key[:min(len(key), service.MaxKeyName+1)]...)
					keyed = append(keyed, dispatch.Keyed{ID: id, Key: xxhash.Sum64(key), Name: names[from:]})
				}
			}
		}
	}
	return keyed, nil
}
