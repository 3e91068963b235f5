//go:build integration

package tables

import (
	"bytes"
	"io"
	"testing"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/message"
)

// put sets a key of the independent map stock, and returns its id.
func (r *rig) put(key string) message.ID {
	r.Helper()
	m, err := r.c.Map(r.ctx, r.endpoint, "stock")
	r.check(err)
	id, err := m.Put(r.ctx, key, []byte("put"))
	r.check(err)
	return id
}

// keyed publishes a message with a publisher's key, as a put has one.
func (r *rig) keyed(key, body string) message.ID {
	r.Helper()
	return r.send(&message.Message{Key: key, Body: []byte(body)})
}

var byKey = client.Key("")

// The store retains nothing, so the table has only its durable, its log and a peer.
func TestPutsAreSkipped(t *testing.T) {
	r := newRig(t, 1, "maps")
	log := client.TableLog(t.TempDir())
	r.put("early")
	table := r.open("store", "", byKey, log)
	expect := r.watch(r.remote(r.serve(r.listen(), table)).Query(r.ctx, ""))
	expect("begin end")
	r.keyed("a", "1")
	r.put("a")
	m, err := r.c.Map(r.ctx, "maps", "stock")
	r.check(err)
	r.check(m.Delete(r.ctx, "a"))
	r.keyed("b", "2")
	expect("a=1 b=2")
	r.check(table.Wait(r.ctx, r.put("last")))
	peer := r.serve(r.listen(), table)
	r.check(r.open("peer "+peer, "a=1 b=2", byKey, client.TablePeers(peer, patient)).Close(r.ctx))
	r.check(table.Close(r.ctx))

	r.put("b")
	r.keyed("c", "3")
	r.put("c")
	r.check(r.c.Admin().DeleteDurable(r.ctx, "maps", "stock"))
	r.check(r.open("log", "a=1 b=2 c=3", byKey, log).Close(r.ctx))

	r.put("d")
	_, err = admin.New(r.c).PurgeStore(r.ctx, "maps", r.keyed("d", "4"))
	r.check(err)
	r.put("e")
	_, err = r.try(byKey, log)
	r.fails(err, client.ErrTableGap)
}

func TestPutsAreSkippedAfterALoadAndARestart(t *testing.T) {
	r := newRig(t, 1, "kept-maps")
	operator := admin.New(r.c)
	r.keyed("a", "1")
	r.put("a")
	r.keyed("b", "2")
	r.put("b")
	expect := r.watch(r.open("store", "a=1 b=2", byKey).Query(r.ctx, ""))
	expect("begin a=1 b=2 end")
	var state bytes.Buffer
	_, err := operator.SaveCluster(r.ctx, "main", admin.SaveRequest{Online: true, Out: func() (io.Writer, error) {
		state.Reset()
		return &state, nil
	}})
	r.check(err)
	_, err = operator.SuspendCluster(r.ctx, "main")
	r.check(err)
	_, err = operator.LoadCluster(r.ctx, "main", admin.LoadRequest{Replace: true, Open: func() (io.ReadCloser, error) {
		return io.NopCloser(bytes.NewReader(state.Bytes())), nil
	}})
	r.check(err)
	r.check(operator.ResumeCluster(r.ctx, "main"))
	r.put("c")
	r.keyed("c", "3")
	running := r.open("store", "a=1 b=2 c=3", byKey)
	r.cluster.Kill("s1")
	r.cluster.Restart("s1")
	r.put("d")
	r.check(running.Wait(r.ctx, r.keyed("d", "4")))
	r.open("store", "a=1 b=2 c=3 d=4", byKey)
}

// A table that has read the dropped message continues. A new one must not take that message for a put.
func TestRetentionRanOutAmongPuts(t *testing.T) {
	r := newRig(t, 1, "short-maps")
	r.put("early")
	running := r.open("store", "", byKey)
	for _, key := range []string{"a", "b", "c"} {
		r.keyed(key, "1")
		r.check(running.Wait(r.ctx, r.put(key)))
	}
	for retained := uint64(3); retained > 2; {
		s, err := r.c.Admin().Store(r.ctx, r.endpoint)
		r.check(err)
		retained = s.Retained
	}
	r.check(running.Wait(r.ctx, r.put("late")))
	r.check(running.Close(r.ctx))
	_, err := r.try(byKey)
	r.fails(err, client.ErrTableGap)
	if s := r.open("store", "b=1 c=1", byKey, client.AcceptGaps()).Status(); s.Gaps != 1 {
		t.Errorf("%+v", s)
	}
}
