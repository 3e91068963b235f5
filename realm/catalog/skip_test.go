package catalog_test

import (
	"errors"
	"testing"
	"time"

	"github.com/perdure/perdure/realm/catalog"
)

func TestSkip(t *testing.T) {
	g := newGroup(t)
	g.found()
	g.must(catalog.Skip{}.Encode()) // without a definition
	g.define(demo)
	before := g.View()
	g.must(catalog.Skip{}.Encode())
	after := g.View()
	if after.Revision <= before.Revision+100 || after.Cluster("main").ID != before.Cluster("main").ID {
		t.Errorf("revision %d after %d, cluster %d after %d", after.Revision, before.Revision, after.Cluster("main").ID, before.Cluster("main").ID)
	}
	if rev, ok := after.At(0); !ok || string(rev.Document) != demo {
		t.Errorf("the newest definition is %q", rev.Document)
	}
	loaded := catalog.New()
	for key, value := range g.disk {
		if err := loaded.LoadPage([]byte(key), value); err != nil {
			t.Fatal(err)
		}
	}
	if err := loaded.Loaded(g.index); err != nil || loaded.Hash() != g.Hash() {
		t.Errorf("loaded with hash %x instead of %x: %v", loaded.Hash(), g.Hash(), err)
	}
	if r := g.define("realm: demo\nclusters:\n  - name: other\n    services: [{name: o1, server: s1}]\n    stores: [{name: more}]\n"); r.Code != catalog.OK || g.View().Cluster("other").ID < 1000 {
		t.Errorf("%v, cluster %+v", r, g.View().Cluster("other"))
	}
}

// A realm may be formed again twice from the same record. The second realm must assign nothing that
// the first one has assigned, nor what the original one has assigned after the record.
func TestSucceedTwice(t *testing.T) {
	g := newGroup(t)
	g.found()
	g.define(demo)
	record, main := g.View(), g.View().Cluster("main")
	now := time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)
	var revision, id uint64
	for _, at := range []time.Time{now, now.Add(time.Minute)} {
		v, pages, err := record.Succeed(at.UnixNano())
		if err != nil || !v.Forced() || record.Forced() || v.NeverDefined(main.ID) {
			t.Fatalf("%+v: %v", v, err)
		}
		m := catalog.New()
		for key, value := range pages {
			if err := m.LoadPage([]byte(key), value); err != nil {
				t.Fatal(err)
			}
		}
		apply, err := catalog.Apply{Document: []byte("realm: demo\nclusters: [{name: main, services: [{name: x, server: s1}]}, {name: other, services: [{name: o1, server: s1}]}]\n")}.Encode()
		if err := errors.Join(err, m.Loaded(1)); err != nil {
			t.Fatal(err)
		}
		if r, err := m.Apply(2, 1, 1, [][]byte{apply}, nil); err != nil || r[0].Code != catalog.OK {
			t.Fatal(r, err)
		}
		if v.Revision <= revision || m.View().Cluster("other").ID <= id {
			t.Errorf("revision %d follows %d, and cluster %d follows %d", v.Revision, revision, m.View().Cluster("other").ID, id)
		}
		revision, id = m.View().Revision, m.View().Cluster("other").ID
		if base := m.View().Cluster("main").EpochBase; base < 100 {
			t.Errorf("the next fork begins above epoch %d, which a lost one may have used", base)
		}
		if replica := m.View().Cluster("main").Services[0].ReplicaID; replica < 100 {
			t.Errorf("a new service gets replica %d, which a lost revision may have assigned", replica)
		}
	}
}

func TestSucceedWithoutADefinition(t *testing.T) {
	g := newGroup(t)
	g.found()
	v, _, err := g.View().Succeed(0)
	if err != nil || !v.NeverDefined(catalog.FirstCluster) || !v.Passed(catalog.FirstCluster) || g.View().Passed(catalog.FirstCluster) {
		t.Errorf("the realm does not know that it has lost its first cluster: %v", err)
	}
}
