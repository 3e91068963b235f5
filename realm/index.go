package realm

import "slices"

// element is an element of a list in a definition. Its name is unique in that list.
type element interface{ name() string }

func (l Location) name() string { return l.Name }
func (c Cluster) name() string  { return c.Name }
func (s Service) name() string  { return s.Name }
func (s Store) name() string    { return s.Name }
func (d Durable) name() string  { return d.Name }
func (t Template) name() string { return t.Name }
func (e Endpoint) name() string { return e.Name }
func (l Link) name() string     { return l.Name }
func (r Role) name() string     { return r.Name }
func (u User) name() string     { return u.Name }
func (i Issuer) name() string   { return i.URL }

func (v VirtualHost) name() string { return v.Name }

func namesOf[T element](list []T) []string { return textsOf(list, T.name) }

// indexOf returns the position of the element with a name, or -1.
func indexOf[T element](list []T, name string) int {
	return slices.IndexFunc(list, func(x T) bool { return x.name() == name })
}

// positions returns the position of each name in a list. Of several elements with one name, the first
// counts.
func positions[T element](list []T) map[string]int {
	at := make(map[string]int, len(list))
	for i := len(list) - 1; i >= 0; i-- {
		at[list[i].name()] = i
	}
	return at
}

// indexedStore finds the cluster, the durables and the templates of a store without a search.
type indexedStore struct {
	*Store
	home      *Cluster
	durables  map[string]*Durable
	templates map[string]Template // its own, without the built-in ones
	someMap   string              // one of these of type map, unless its maps are independent
}

// indexStores returns the stores by name. Of several elements with one name, the first counts.
func indexStores(r *Realm) map[string]*indexedStore {
	stores := map[string]*indexedStore{}
	for i, cluster := range slices.Backward(r.Clusters) {
		for j, s := range slices.Backward(cluster.Stores) {
			indexed := &indexedStore{Store: &cluster.Stores[j], home: &r.Clusters[i]}
			if len(s.Durables)+len(s.Templates) > 0 {
				indexed.durables, indexed.templates = map[string]*Durable{}, map[string]Template{}
			}
			for k, d := range slices.Backward(s.Durables) {
				indexed.durables[d.Name] = &s.Durables[k]
				if d.Kind == Map && !s.IndependentMaps {
					indexed.someMap = d.Name
				}
			}
			for _, t := range slices.Backward(s.Templates) {
				indexed.templates[t.Name] = t
				if t.Kind == Map && !s.IndependentMaps {
					indexed.someMap = t.Name
				}
			}
			stores[s.Name] = indexed
		}
	}
	return stores
}

// templateFinder is [Store.Template] without a search.
func (s *Store) templateFinder() func(name string) (Template, bool) {
	var at map[string]int // most stores do not need it
	return func(name string) (Template, bool) {
		if name == "" {
			return Template{}, false
		}
		if at == nil {
			at = positions(s.Templates)
		}
		if i, ok := at[name]; ok {
			return s.Templates[i], true
		}
		return Builtin(name)
	}
}
