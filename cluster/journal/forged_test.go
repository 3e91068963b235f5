package journal

import (
	"errors"
	"math/rand/v2"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// The data of a record looks like another record, which says that more was on disk.
// Open must not believe it, and so must not report damage. Such data may be in a torn
// tail, or in a reused file.
func TestForgedRecords(t *testing.T) {
	fs := vfs.NewCrashableMem()
	r := newRig(t, fs, MinSegmentBytes)
	evil, _ := appendRecordHeader(nil, &Record{Kind: 1}, 1<<60, 1<<61, 0, 0)
	var data []byte
	for range 20 {
		data = append(data, evil...)
	}
	for range 3 { // three segments, all of it synced
		r.append(Record{Kind: 1, Data: make([]byte, 2000)})
		r.append(Record{Kind: 1, Data: data})
	}
	r.sync()
	for _, n := range r.j.Full() {
		if err := r.j.Release(n); err != nil {
			t.Fatal(err)
		}
	}
	r.append(Record{Kind: 1, Data: make([]byte, 1500)})
	r.append(Record{Kind: 1, Data: make([]byte, 100)})
	r.sync()
	crashed := fs.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 100, RNG: rand.New(rand.NewPCG(1, 1))})
	o := r.opts
	o.FS = crashed
	if _, err := Open(o, func(Record, Position) error { return nil }); err != nil {
		t.Fatal("kill -9, then: ", err)
	}
}

// A crash may come when a reused file has its new name, and not yet its header.
func TestForgedRecordsInASegmentWithoutHeader(t *testing.T) {
	fs := vfs.NewMem()
	r := newRig(t, fs, MinSegmentBytes)
	r.append(Record{Kind: 1})
	err := r.j.Leave(r.j.Current())
	if err != nil {
		t.Fatal(err)
	}
	old, _ := appendRecordHeader(make([]byte, 1024), &Record{Kind: 1}, 1<<60, 1<<61, 0, 0)
	_, err = r.j.write.cur.file.WriteAt(old, 0)
	err = errors.Join(err, fs.Remove(r.j.path(headName(r.j.Current()))))
	if err != nil {
		t.Fatal(err)
	}
	j, err := Open(r.opts, func(Record, Position) error { return nil })
	if err != nil {
		t.Fatal(err)
	}
	_ = j.Close()
}
