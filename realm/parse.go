package realm

import "sync"

// Parse reads a stored definition from YAML or JSON. Every version of Parse returns
// the same realm for it. For documents that users save or type, use [Read]. file is
// the name that messages use for the document.
//
// The realm is complete, with all defaults. If the definition has errors, Parse
// returns a *Problems that lists all of them. Warnings alone are not an error: see
// [Realm.Warnings]. Parse does not keep data.
func Parse(file string, data []byte) (*Realm, error) {
	return parse(data, newCollector(source{file: file}))
}

// A document takes some hundred times its size in memory while it is read. So a process reads one at
// a time, whoever sends it. Small ones do not wait for large ones.
var readingSmall, readingLarge sync.Mutex

const smallDocument = 64 << 10

// turnOf returns the lock under which a document is read.
func turnOf(data []byte) *sync.Mutex {
	if len(data) > smallDocument {
		return &readingLarge
	}
	return &readingSmall
}

func parse(data []byte, c *collector) (*Realm, error) {
	turn := turnOf(data)
	turn.Lock()
	defer turn.Unlock()
	r := &Realm{}
	if root := readTree(data, c); root != nil {
		c.source.at[""], c.root = root.at, root
		c.bound(func() {
			if c.typed && !expand(root, c) {
				return
			}
			realmKeys.read(decoder{c}, r)(root, "")
			c.makeSafe(r)
			checker{c}.addVirtualHosts(r, false)
			r.fill()
			if root.shape == mapping {
				checker{c}.realm(r)
			}
		})
	}
	r, err := r.settle(c)
	if err == nil {
		r.noteNamedChoices()
	}
	return r, err
}

// Validate fills in defaults and checks a realm that was built by hand. The
// error, if any, is a *Problems without lines.
func (r *Realm) Validate() error { return r.validate(false) }

// validate is Validate. With unapplied, the realm may lack the built-in stores that a server adds to a document.
func (r *Realm) validate(unapplied bool) error {
	c := newCollector(source{named: r.source.named})
	c.unapplied = unapplied
	checker{c}.addVirtualHosts(r, true)
	r.fill()
	checker{c}.realm(r)
	_, err := r.settle(c)
	return err
}

// settle ends reading, and returns the problems that were found.
func (r *Realm) settle(c *collector) (*Realm, error) {
	problems := c.sorted()
	if c.errors > 0 {
		return nil, (*Problems)(&problems)
	}
	r.source, r.warnings = c.source, problems
	r.Security.index(r.VirtualHosts)
	return r, nil
}
