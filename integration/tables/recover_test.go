//go:build integration

package tables

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/internal/tablelog"
	"github.com/perdure/perdure/message"
)

func TestLogThenPeerThenStore(t *testing.T) {
	r := newRig(t, 1, "plain")
	log, peer := client.TableLog(t.TempDir()), r.open("store", "")
	foreign := r.open("store", "", client.Key("v"))
	wrong, right := r.serve(r.listen(), foreign), r.serve(r.listen(), peer)
	peers := client.TablePeers(wrong+","+right, patient)
	table := r.open("store", "", log, client.TablePeers(wrong, patient))
	r.check(table.Wait(r.ctx, r.publish("a=1")))
	r.check(table.Close(r.ctx))

	r.publish("b=2") // the durable keeps it
	r.check(r.open("log", "a=1 b=2", log, peers).Close(r.ctx))

	last := r.publish("c=3")
	r.check(peer.Wait(r.ctx, last))
	r.check(foreign.Wait(r.ctx, last))
	_, err := admin.New(r.c).PurgeStore(r.ctx, "plain", last)
	r.check(err)
	_, err = r.try(log, client.TablePeers(wrong, patient))
	r.fails(err, client.ErrTableGap, "log (the store does not have message 3)", `key field "v", not "k"`, "messages 1 to 3")
	r.check(r.open("peer "+right, "a=1 b=2 c=3", log, peers).Close(r.ctx))
	r.open("log", "a=1 b=2 c=3", log)
}

// Tables copy a peer while messages arrive in a store that retains nothing.
func TestPeerWithoutRetention(t *testing.T) {
	r := newRig(t, 1, "plain")
	tables := []*client.Table{r.open("store", "")}
	p, err := r.c.Publisher(r.ctx, "plain")
	r.check(err)
	const n = 2000
	var publishing sync.WaitGroup
	defer publishing.Wait()
	publishing.Go(func() {
		for i := range n {
			if _, err := p.Publish(r.ctx, row(fmt.Sprint(i))); err != nil {
				t.Error(err)
				return
			}
		}
	})
	for i := range 4 {
		r.check(tables[i].Wait(r.ctx, message.ID(100+400*i)))
		table, err := r.try(client.TablePeers(r.serve(r.listen(), tables[i]), patient))
		r.check(err)
		tables = append(tables, table)
	}
	for _, table := range tables {
		r.check(table.Wait(r.ctx, n))
		if s := table.Status(); s.Rows != n {
			t.Errorf("%+v", s)
		}
	}
}

func TestRetentionRanOut(t *testing.T) {
	r := newRig(t, 1, "short")
	r.publish("a=1 b=2 c=3 d=4")
	store := func() *client.StoreInfo {
		s, err := r.c.Admin().Store(r.ctx, "short")
		r.check(err)
		return s
	}
	for s := store(); s.Retained > 2; {
		s = store()
	}
	log := client.TableLog(t.TempDir())
	_, err := r.try(log)
	r.fails(err, client.ErrTableGap, "messages 1 to 2")
	if store().Dynamic != 0 {
		t.Error("the table has left its durable behind")
	}
	r.check(r.open("store", "c=3 d=4", log, client.AcceptGaps()).Close(r.ctx))
	peer := r.serve(r.listen(), r.open("log", "c=3 d=4", log))
	if s := r.open("peer "+peer, "c=3 d=4", client.TablePeers(peer, patient)).Status(); s.Gaps != 1 {
		t.Errorf("the log or the peer hides the gap: %+v", s)
	}
}

// A deleted key takes an id that no message has. No delivery tells the tables.
func TestGapWhileOpen(t *testing.T) {
	r := newRig(t, 1, "keyed")
	strict, lenient := r.open("store", "", client.Key("")), r.open("store", "", client.Key(""), client.AcceptGaps())
	expect := r.watch(lenient.Query(r.ctx, ""))
	expect("begin end")
	r.send(&message.Message{Key: "a", Body: []byte("1")})
	expect("a=1")
	m, err := r.c.Map(r.ctx, "keyed", "latest")
	r.check(err)
	r.check(m.Delete(r.ctx, "a"))
	r.fails(end(strict.Query(r.ctx, "")), client.ErrTableGap, "message 2")
	_, _, err = strict.Get("a")
	r.fails(err, client.ErrTableGap)
	expect("begin a=1 end")
	if s := lenient.Status(); s.Gaps != 1 {
		t.Errorf("%+v", s)
	}
}

func TestLog(t *testing.T) {
	r := newRig(t, 1, "kept")
	dir := t.TempDir()
	log, file := client.TableLog(dir), filepath.Join(dir, "table.log")
	size := func(name string) int64 {
		info, err := os.Stat(name)
		r.check(err)
		return info.Size()
	}
	table := r.open("store", "", log)
	_, err := r.try(log)
	r.fails(err, tablelog.ErrLocked)
	for range 10 {
		r.send(row("a=0").SetBytes("padding", make([]byte, 300<<10)))
	}
	r.check(table.Wait(r.ctx, r.publish("a=1 b=2")))
	r.check(table.Close(r.ctx))
	if size(file) > 1400<<10 {
		t.Errorf("the log has %d bytes: it was not compacted", size(file))
	}
	r.check(os.Truncate(file, size(file)-1)) // in the changes
	r.check(r.open("log", "a=1 b=2", log).Close(r.ctx))
	r.check(os.Truncate(file, size(file)-1)) // in the snapshot
	r.check(r.open("store", "a=1 b=2", log).Close(r.ctx))
	r.check(r.open("store", "0=0 1=1 2=2", log, client.Key("v")).Close(r.ctx))
	before := size(file)
	r.endpoint = "plain"
	r.open("store", "", log, client.Key("v"))
	if size(file+".rejected") != before {
		t.Error("the log of the other store was not kept")
	}
}

// After a state was loaded, neither an open table nor a log keeps the messages that it has replaced.
func TestLoadedState(t *testing.T) {
	r := newRig(t, 1, "kept")
	operator, log := admin.New(r.c), client.TableLog(t.TempDir())
	r.publish("a=1")
	expect := r.watch(r.open("store", "a=1", client.AcceptGaps()).Query(r.ctx, ""))
	expect("begin a=1 end")
	var state bytes.Buffer
	_, err := operator.SaveCluster(r.ctx, "main", admin.SaveRequest{Online: true, Out: func() (io.Writer, error) { state.Reset(); return &state, nil }})
	r.check(err)
	r.publish("a=2 b=2")
	expect("a=2 b=2")
	r.check(r.open("store", "a=2 b=2", log).Close(r.ctx))
	_, err = operator.SuspendCluster(r.ctx, "main")
	r.check(err)
	_, err = operator.LoadCluster(r.ctx, "main", admin.LoadRequest{Replace: true, Open: func() (io.ReadCloser, error) {
		return io.NopCloser(bytes.NewReader(state.Bytes())), nil
	}})
	r.check(err)
	r.check(operator.ResumeCluster(r.ctx, "main"))
	expect("begin a=1 end")
	r.publish("c=3")
	expect("c=3")
	r.open("store", "a=1 c=3") // the store says where the earlier epoch ended
	r.open("store", "a=1 c=3", log, client.AcceptGaps())
}
