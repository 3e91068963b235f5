package store

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/store/statefile"
)

// pages is a [SavedPages]. It overwrites each value after yield.
func (d disk) pages(prefix []byte, yield func(key, value []byte) error) error {
	keys := slices.DeleteFunc(slices.Collect(maps.Keys(d)), func(key string) bool { return !strings.HasPrefix(key, string(prefix)) })
	slices.Sort(keys)
	for _, key := range keys {
		value := bytes.Clone(d[key])
		if err := yield([]byte(key), value); err != nil {
			return err
		}
		clear(value)
	}
	return nil
}

func (d disk) outline(t testing.TB, applied uint64) *Machine {
	t.Helper()
	m, err := LoadOutline(applied, d.pages)
	if err != nil {
		t.Fatal(err)
	}
	return m
}

// compareOutline checks that the outline of the pages has the state hash of the whole machine.
func (d disk) compareOutline(t testing.TB, whole *Machine) {
	t.Helper()
	want, wantErr := whole.Summary()
	got, err := d.outline(t, whole.applied).Summary()
	if !reflect.DeepEqual(got, want) || (err == nil) != (wantErr == nil) {
		t.Fatalf("the outline has %+v, %v; want %+v, %v", got, err, want, wantErr)
	}
}

// An outline writes the file of the whole machine, also after both have lost messages or a durable.
func TestOutlineSavesTheSameFile(t *testing.T) {
	for _, level := range []Level{0, NewestLevel} {
		c, _ := sparseChurn(t, level)
		c.restart()
		entries, _ := c.m.EntriesOf()
		fewer := &statepb.Deploy{Revision: 9, Stores: []*statepb.Store{{Id: 1, Name: "one", Durables: []*statepb.Durable{standard(10, "all")}}}}
		for name, change := range map[string]func(*Machine) error{
			"nothing": func(*Machine) error { return nil },
			"shed":    func(m *Machine) error { return m.Shed(m.InEntries(entries[1], entries[3])) },
			"assume":  func(m *Machine) error { return m.Assume(AppendDefine(nil, fewer, &statepb.RuleSet{})) },
		} {
			var files [2][]byte
			for i, m := range []*Machine{c.disk.load(t, c.index), c.disk.outline(t, c.index)} {
				got, err := m.EntriesOf()
				if err := errors.Join(err, change(m)); err != nil || !slices.Equal(got, entries) {
					t.Fatalf("level %d, %s: entries %v, want %v: %v", level, name, got, entries, err)
				}
				c.m = m
				files[i], _ = c.save()
			}
			if !bytes.Equal(files[0], files[1]) {
				t.Errorf("level %d, %s: the files differ", level, name)
			}
		}
	}
}

// bulky returns the pages of n messages. Each has a key, a time to live, a delivery time and a publish key of its own.
func bulky(t *testing.T, n int) (_ disk, applied uint64) {
	r := newRig(t)
	r.want(OK, AppendRaise(nil, NewestLevel))
	r.define(&statepb.Store{}, &statepb.StoreRules{}, standard(10, "all"), keyedDurable(11, "last", durable.KindLastValue))
	for i := range n {
		var b message.Builder
		wait := time.Duration(1+i) * time.Minute
		if err := b.Add(&message.Message{Key: fmt.Sprint(i), TTL: 2 * wait, DeliverAt: time.Unix(0, r.now).Add(wait)}); err != nil {
			t.Fatal(err)
		}
		data := b.AppendTo(nil, message.Options{})
		key := &statepb.PublishKey{Store: 1, Digest: binary.BigEndian.AppendUint64(make([]byte, 8), uint64(i)), MadeMs: uint64(i%2) * uint64(r.now/1e6)}
		c := AppendTransact(nil, 0, 0, 0, &statepb.Transact{Key: key, Posts: []*statepb.Post{post(1, data)}}, data)
		if out, err := r.m.Apply(r.m.applied+1, r.term, r.now, [][]byte{c}, []uint32{0}, nil); err != nil || out[0].Code != OK {
			t.Fatal(out, err)
		}
	}
	d := disk{}
	d.save(t, r.m)
	return d, r.m.applied
}

// The whole machine of these messages takes more than 100 bytes for each.
func TestOutlineIsSmall(t *testing.T) {
	const messages = 40_000
	d, applied := bulky(t, messages)
	before := liveHeap()
	m := d.outline(t, applied)
	if _, err := m.Summary(); err != nil {
		t.Fatal(err)
	}
	if grown := liveHeap() - before; grown > 5*messages {
		t.Errorf("the outline of %d messages takes %d bytes", messages, grown)
	}
	d.compareOutline(t, d.load(t, m.applied))
}

func TestOutlineRefusesDamagedBulk(t *testing.T) {
	whole, applied := bulky(t, 300)
	for _, kind := range []byte{pageIndex, pageTable, pageExpiry, pageTimed, pagePublishKeys, pageAutomaticKeys} {
		d, keys := maps.Clone(whole), slices.Sorted(maps.Keys(whole))
		key := keys[slices.IndexFunc(keys, func(key string) bool { return key[0] == kind })]
		d[key] = d[key][:len(d[key])-1]
		if _, err := LoadOutline(applied, d.pages); !errors.Is(err, ErrState) {
			t.Errorf("a short page of kind %d: %v", kind, err)
		}
		delete(d, key)
		if _, err := LoadOutline(applied, d.pages); (kind == pageIndex || kind == pageTable) && !errors.Is(err, ErrState) {
			t.Errorf("a missing page of kind %d: %v", kind, err)
		}
	}
}

func TestOutlineRefusesKeysThatALoadWouldRefuse(t *testing.T) {
	whole, applied := bulky(t, 300)
	keys := slices.Sorted(maps.Keys(whole))
	leaf := keys[slices.IndexFunc(keys, func(key string) bool {
		kind, _, page, _ := durable.ParseKey([]byte(key))
		return kind == pageTable && page > 0
	})]
	_, owner, _, _ := durable.ParseKey([]byte(leaf))
	var oneID []byte // all keys of the leaf have the id of its first present one
	var first uint64
	for d := (decoder{b: whole[leaf]}); len(d.b) > 0; {
		key, id, sum, deleted := d.text(), d.uint64(), d.uint64(), d.int(1)
		if deleted == 0 {
			first = cmp.Or(first, id)
			id = first
		}
		oneID = append(append(oneID, byte(len(key))), key...)
		oneID = binary.AppendUvarint(oneID, id)
		oneID = append(binary.AppendUvarint(oneID, sum), byte(deleted))
	}
	floor := string(durable.AppendKey(nil, pageTable, owner, 0))
	for key, value := range map[string][]byte{leaf: oneID, floor: binary.AppendUvarint(nil, 1<<63)} {
		d := maps.Clone(whole)
		d[key] = value
		if _, err := LoadOutline(applied, d.pages); err == nil || !strings.Contains(err.Error(), "its keys and its messages differ") {
			t.Errorf("page %x: %v", key, err)
		}
	}
}

// Whichever read of pages fails, and also if the next one succeeds, no state is saved.
func TestOutlineReportsEachFailedRead(t *testing.T) {
	c, _ := sparseChurn(t, NewestLevel)
	c.restart()
	broken := errors.New("broken")
	for failing := 1; ; failing++ {
		reads := 0
		m, err := LoadOutline(c.index, func(prefix []byte, yield func(key, value []byte) error) error {
			reads++
			if reads == failing {
				return broken
			}
			return c.disk.pages(prefix, yield)
		})
		if err == nil {
			_, _, err = m.Save(io.Discard, statefile.Manifest{}, func(i uint64) ([]byte, error) { return c.log[i], nil })
		}
		if err == nil {
			err = m.Shed(m.InEntries(c.index))
		}
		if reads < failing && err == nil {
			return
		}
		if !errors.Is(err, broken) {
			t.Fatalf("read %d of %d fails: %v", failing, reads, err)
		}
	}
}
