package realm

// Deletion is a cluster, store, durable or pair of a link that a new definition omits, or to which it gives
// rules that keep less. Its messages would be deleted.
type Deletion struct {
	Path    string // as in a [Change]
	Cluster string // or the part of it that has the store
	Store   string // empty: the whole cluster
	Durable string // empty: the whole store. RetentionDurable: what only the store's retention keeps
	To      string // instead of Durable: the destination of the link whose backlog the store loses
	// Template means that Durable is the name of a template. The durables that subscribers made from
	// it lose messages.
	Template bool
	Keeps    int64 // pending messages that each of these durables has afterwards in any case, if it has so many
}

// Deletions returns the elements that would lose messages if next replaced old: one for each
// [Change] that Destroys. A cluster that is deleted with several parts has one for each part, and a
// link one for each pair.
func Deletions(old, next *Realm) (list []Deletion) {
	if old == nil {
		return nil
	}
	before := indexStores(old)
	was, is := old.joined(), next.joined()
	leaving := leaversOf(was, is)
	pairs(was.Clusters, is.Clusters, func(o, n *Cluster) {
		if o == nil {
			o = &Cluster{Name: n.Name} // a store may move there
		}
		path := clusterPath(o.Name)
		if n == nil {
			for _, part := range old.Parts(o.Name) {
				if len(part.Stores) > 0 {
					list = append(list, Deletion{Path: path, Cluster: part.Name})
				}
			}
			n = &Cluster{}
		}
		leaving.pairs(o, n, func(_ *Cluster, os, ns *Store, losesLetters bool) {
			if os == nil {
				return
			}
			path := path + "." + byName("stores", os.Name)
			home := before[os.Name].home
			if ns == nil {
				list = append(list, Deletion{Path: path, Cluster: home.Name, Store: os.Name})
				ns = &Store{}
			} else if os.Retention.cuts(ns.Retention) || losesLetters {
				list = append(list, Deletion{Path: path, Cluster: home.Name, Store: os.Name, Durable: RetentionDurable})
			}
			list = append(list, durableDeletions(Deletion{Path: path, Cluster: home.Name, Store: os.Name}, os, ns)...)
		})
	})
	return append(list, linkDeletions(old, next, before)...)
}

// durableDeletions returns what the durables of a store lose. in has the names of the store.
func durableDeletions(in Deletion, old, new *Store) (list []Deletion) {
	add := func(what, name string, template bool, keeps int64) {
		d := in
		d.Path, d.Durable, d.Template, d.Keeps = in.Path+"."+byName(what, name), name, template, keeps
		list = append(list, d)
	}
	pairs(old.Durables, new.Durables, func(o, n *Durable) {
		if o != nil && n == nil {
			add("durables", o.Name, false, 0)
		} else if o != nil {
			if deletes, keeps := cuts(&o.Rules, &n.Rules); deletes {
				add("durables", o.Name, false, keeps)
			}
		}
	})
	pairs(old.Templates, new.Templates, func(o, n *Template) {
		if o != nil && n != nil {
			if deletes, keeps := cuts(&o.Rules, &n.Rules); deletes {
				add("templates", o.Name, true, keeps)
			}
		}
	})
	return list
}
