package main

import (
	"context"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"sync"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/perdure/perdure/bench/limit/child"
	"github.com/perdure/perdure/bench/limit/ratio"
)

func tableKey(i int) string {
	return string(binary.BigEndian.AppendUint64(nil, uint64(i)))
}

// useTable reads keys, or puts them in transactions. Reads are linearizable, which is etcd's default.
func (c *etcdCluster) useTable(ctx context.Context, l load, conns, clients int) (ratio.Figures, error) {
	var shared []*clientv3.Client
	defer func() {
		for _, s := range shared {
			_ = s.Close() // no call is in flight any more
		}
	}()
	for range conns {
		s, err := connectEtcd([]string{c.leader})
		if err != nil {
			return nil, fmt.Errorf("connect: %w", err)
		}
		shared = append(shared, s)
	}
	value := string(make([]byte, l.Size))
	put := func(ctx context.Context, s *clientv3.Client, key func(i int) int) error {
		chosen := map[int]bool{} // etcd refuses a key that is there twice
		var ops []clientv3.Op
		for i := 0; len(ops) < mapTogether; i++ {
			if k := key(i); !chosen[k] {
				chosen[k] = true
				ops = append(ops, clientv3.OpPut(tableKey(k), value))
			}
		}
		_, err := s.Txn(ctx).Then(ops...).Commit()
		return err
	}
	for first := 0; first < l.keys; first += mapTogether {
		if err := put(ctx, shared[0], func(i int) int { return first + i }); err != nil {
			return nil, fmt.Errorf("fill the table: %w", err)
		}
	}
	ctx, fail := context.WithCancelCause(ctx)
	var all sync.WaitGroup
	defer all.Wait()
	defer fail(nil) // deferred last, so it runs first: it ends the goroutines
	var m meter
	for i := range clients {
		all.Go(func() {
			for ctx.Err() == nil {
				n, err := int64(1), error(nil)
				if l.together > 0 {
					n, err = mapTogether, put(ctx, shared[i%conns], func(int) int { return rand.IntN(l.keys) })
				} else {
					_, err = shared[i%conns].Get(ctx, tableKey(rand.IntN(l.keys)))
				}
				if err != nil {
					fail(fmt.Errorf("table: %w", err))
					return
				}
				m.messages.Add(n)
			}
		})
	}
	return m.measure(ctx, l, child.PIDs(c.servers))
}
