package sim

import (
	"bytes"
	"errors"
	"io"
	"slices"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/server/service/stored"
	"github.com/perdure/perdure/store"
	"github.com/perdure/perdure/store/statefile"
)

// siteCluster is a cluster of the workload Links. The other workloads test Raft, so this one has only the
// committed log and the machine of the leader.
type siteCluster struct {
	x        *wan
	m        *store.Machine
	term     uint64
	log      []logged
	freed    map[uint64]bool // entries that no message needs
	stable   int             // a loss of the tail spares so many entries
	pages    map[string][]byte
	carriers []*carrier // of the leader
	ended    bool       // it was formed again
}

// logged is an entry with one command.
type logged struct {
	term    uint64
	stamp   int64
	command []byte
}

func (x *wan) newCluster() *siteCluster {
	c := &siteCluster{x: x, m: store.New(), term: 1, freed: map[uint64]bool{}, pages: map[string][]byte{}}
	c.must(store.AppendRaise(nil, store.LevelLinks))
	if x.marksBelated() {
		c.must(store.AppendRaise(nil, store.LevelBelated))
	}
	return c
}

// site returns the store with an id.
func (c *siteCluster) site(id uint64) *site {
	return c.x.sites[slices.IndexFunc(c.x.sites, func(s *site) bool { return s.id == id })]
}

// replay applies an entry of the log to a machine.
func (c *siteCluster) replay(m *store.Machine, index uint64) store.Result {
	e := c.log[index-1]
	out, err := m.Apply(index, e.term, e.stamp, [][]byte{e.command}, []uint32{0}, nil)
	if err != nil || out[0].Code == store.Invalid || out[0].Code == store.Corrupt {
		c.x.judge.Failf("%s: %v, %v", store.Command(e.command), out, err)
		panic(errOver)
	}
	return out[0]
}

// apply commits a command.
func (c *siteCluster) apply(command []byte) store.Result {
	c.log = append(c.log, logged{c.term, wallStart + c.x.now, command})
	index := uint64(len(c.log))
	r := c.replay(c.m, index)
	c.x.judge.Check(c.x.opts.checkMachine(c.m))
	c.x.applied++
	c.x.noteText(0, "apply", index, uint64(command[0]), uint64(r.First), r.Detail)
	c.x.learn(c, index, command, r)
	c.m.Dead(func(index uint64) { c.freed[index] = true })
	for _, k := range c.carriers {
		k.wake()
	}
	return r
}

// must commits a command of an operator.
func (c *siteCluster) must(command []byte) {
	if r := c.apply(command); r.Code != store.OK {
		c.x.judge.Failf("%s: %v: %s", store.Command(command), r.Code, r.Detail)
		panic(errOver)
	}
	c.stable = len(c.log)
}

// Command implements [stored.Log].
func (c *siteCluster) Command(index uint64) ([]byte, error) {
	if c.freed[index] {
		return nil, cluster.ErrCollected
	}
	return c.log[index-1].command, nil
}

// definition returns the next definition. It lacks the links that leave one store, unless that is nil.
func (c *siteCluster) definition(unlinked *site) []byte {
	x := c.x
	d, rules := &statepb.Deploy{Revision: x.nextID()}, &statepb.RuleSet{}
	for _, s := range slices.SortedFunc(slices.Values(x.sites), func(a, b *site) int { return int(a.id) - int(b.id) }) {
		if s.home != c {
			continue
		}
		d.Stores = append(d.Stores, &statepb.Store{
			Id: s.id, Name: s.name, MessageLimit: x.limit, Durables: []*statepb.Durable{{Id: s.id + 1, Name: "reader", Kind: kindStandard}},
		})
		r := &statepb.StoreRules{Store: s.id}
		if x.retains {
			r.All = &statepb.Rules{}
		}
		for _, p := range x.pairs {
			if p.from == s && s != unlinked {
				l := &statepb.Link{Name: "wan", To: p.to.name, Relay: p.relay}
				if r.Links = append(r.Links, l); p.even {
					l.Matcher = `{"odd":0}`
				}
			}
		}
		rules.Stores = append(rules.Stores, r)
	}
	return store.AppendDefine(nil, d, rules)
}

// define resumes the cluster, and gives it the present definition.
func (c *siteCluster) define() {
	c.must(store.AppendResume(nil))
	c.must(c.definition(nil))
	c.staff()
}

func (x *wan) defineAll() {
	for _, s := range x.sites {
		s.home.define()
	}
}

// staff starts a carrier for each outlet that has none.
func (c *siteCluster) staff() {
	for _, p := range c.x.pairs {
		if p.from.home == c && !slices.ContainsFunc(c.carriers, func(k *carrier) bool { return k.pair == p && k.source == p.from.id }) {
			c.carriers = append(c.carriers, newCarrier(c, p))
		}
	}
}

// depose lets the carriers of the leader continue for a while with its old state.
func (c *siteCluster) depose() {
	for _, k := range c.carriers {
		c.x.after(c.x.draw(lateness), func() { k.over = true })
	}
	c.carriers = nil
	c.x.hangUp(c)
}

// elect gives the cluster a leader that has started from the pages.
func (c *siteCluster) elect() {
	c.m.Changed(func(key, value []byte) {
		if c.pages[string(key)] = value; value == nil {
			delete(c.pages, string(key))
		}
	})
	m := store.New()
	for key, value := range c.pages { // a machine takes its pages in any order
		c.x.judge.Check(m.LoadPage([]byte(key), value))
	}
	if err := m.Loaded(c.m.Applied()); err != nil || m.Hash() != c.m.Hash() {
		c.x.judge.Failf("a replica starts with another state: %v", err)
		panic(errOver)
	}
	c.depose()
	c.m, c.term = m, c.term+1
	c.staff()
}

// compact moves batches, and frees their entries at once.
func (c *siteCluster) compact() {
	list, _ := c.m.Sparse(&store.Sweep{Before: c.m.Applied() + 1})
	commands, err := stored.Compacts(c, list[max(0, len(list)-12):])
	c.x.judge.Check(err)
	for _, command := range commands {
		c.apply(command)
	}
}

// siteBackup is the saved state of one store.
type siteBackup struct {
	manifest *statefile.Manifest
	blocks   []statefile.Block
	line     []arrival
}

// save saves a store of a machine that has applied entries of the cluster.
func (c *siteCluster) save(m *store.Machine, s *site) *siteBackup {
	b := &siteBackup{line: slices.Clone(s.line)}
	for i := range b.line {
		b.line[i].index = 0
	}
	var file bytes.Buffer
	var r *statefile.Reader
	_, _, err := m.Save(&file, statefile.Manifest{}, func(index uint64) ([]byte, error) { return c.log[index-1].command, nil }, s.name)
	if err == nil {
		r, err = statefile.NewReader(&file)
	}
	for err == nil {
		var block *statefile.Block
		if block, err = r.Next(); err == nil {
			b.blocks = append(b.blocks, statefile.Block{Section: block.Section, Count: block.Count, Content: slices.Clone(block.Content)})
		}
	}
	if !errors.Is(err, io.EOF) {
		c.x.judge.Failf("saving store %s: %w", s.name, err)
		panic(errOver)
	}
	b.manifest = r.Manifest()
	return b
}

// load replaces a store by a saved one.
func (c *siteCluster) load(s *site, b *siteBackup) {
	load := c.x.nextID()
	c.must(store.AppendSuspend(nil, 0))
	c.must(store.AppendLoadBegin(nil, &statepb.LoadBegin{
		Load: load, StateHash: b.manifest.StateHash, Time: b.manifest.Time, Replace: true,
		Stores: []*statepb.LoadTarget{store.TargetOf(b.manifest, s.name, s.id, 0)},
	}))
	for i := range b.blocks {
		c.must(store.AppendLoadPart(nil, load, uint64(i), &b.blocks[i]))
	}
	c.must(store.AppendLoadCommit(nil, load, uint64(len(b.blocks))))
	c.must(store.AppendResume(nil))
	c.x.rewrite(s, b.line)
	c.x.hangUp(c)
}
