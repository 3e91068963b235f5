package realm

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// A durable that gives up a message keeps it in a built-in store, unless it has dead_letter or discard_failed. A message
// moves in one step, so each part of a cluster has its own such store. The server lists it in the definition (see defaults.go),
// where an operator can change its limit.
//
// It has the messages of many teams. So it has no endpoint, link or durable, and only the administrators of its cluster
// reach it. They can save the cluster, and so read its other stores anyway.

const (
	builtinLettersPrefix = "perdure.dead-letters."
	builtinLettersLimit  = 1 << 30 // at the limit, failed messages wait in their durables
)

// BuiltinLetters returns the name of the built-in store for the dead letters of a cluster, or of a part of one.
func BuiltinLetters(part string) string {
	return builtinLettersPrefix + strings.ReplaceAll(part, "/", ".")
}

// IsBuiltinLetters reports whether a store has the name of such a store.
func IsBuiltinLetters(store string) bool { return strings.HasPrefix(store, builtinLettersPrefix) }

// BuiltinLettersOf returns the name of the built-in store that takes the failed messages of s, or "" if the cluster lacks it.
// The stores of virtual hosts do not use it.
func (c *Cluster) BuiltinLettersOf(s *Store) string {
	name := c.builtinLetters(c.ownClass(s))
	if letters := c.Store(name); letters == nil || c.ownClass(letters) != c.ownClass(s) {
		return ""
	}
	return name
}

// HasBuiltinLetters reports whether any cluster has such a store.
func (r *Realm) HasBuiltinLetters() bool { return slices.ContainsFunc(storeNames(r), IsBuiltinLetters) }

// ownClass returns the storage class of a store, or 0 if that is the cluster's.
func (c *Cluster) ownClass(s *Store) Durability {
	if s.Durability == cmp.Or(c.Durability, Sync) {
		return 0
	}
	return s.Durability
}

func (c *Cluster) builtinLetters(class Durability) string {
	if class == 0 {
		return BuiltinLetters(c.Name)
	}
	return BuiltinLetters(PartName(c.Name, class))
}

// lettersLeftBehind returns the built-in stores of present that r omits, if r moves a store. They stay, because a move
// needs suspended clusters, and these delete nothing. A revision after the end of all moves may delete them.
func (r *Realm) lettersLeftBehind(present *Realm, moving bool) (list []placedChoice) {
	if present == nil {
		return nil
	}
	type home struct {
		cluster string
		class   Durability
	}
	homes, clusters, moves := map[string]home{}, positions(r.Clusters), false
	for i := range r.Clusters {
		c := &r.Clusters[i]
		for j := range c.Stores {
			homes[c.Stores[j].Name] = home{c.Name, c.ownClass(&c.Stores[j])}
		}
	}
	for _, was := range present.joined().Clusters {
		i, remains := clusters[was.Name]
		if !remains {
			continue
		}
		for j := range was.Stores {
			name, class := was.Stores[j].Name, was.ownClass(&was.Stores[j])
			if is, listed := homes[name]; listed {
				moves = moves || is != home{was.Name, class}
			} else if name == was.builtinLetters(class) && class != cmp.Or(r.Clusters[i].Durability, Sync) {
				list = append(list, placedChoice{Choice: Choice{Kind: FailedMessages, Store: name}, cluster: i, class: class})
			}
		}
	}
	if !moves && !moving {
		return nil
	}
	return list
}

// LeavesFailedOpen reports whether the rules give messages up, and do not say where these go. They then need a built-in store.
func (r *Rules) LeavesFailedOpen() bool {
	return r.MaxDeliveries != 0 && r.DeadLetter == "" && !r.DiscardFailed
}

// NoBuiltinLetters is the problem of such rules in a cluster that lacks that store.
const NoBuiltinLetters = "leaves open what happens to a message after its failed deliveries, and the cluster has no built-in store for them yet; " +
	"run perdure realm upgrade, or add dead_letter: STORE or discard_failed: true"

// failedMessages checks that the durables and templates of a store have a place for the messages that they give up.
func (c checker) failedMessages(path string, cluster *Cluster, s *Store) {
	if c.unapplied {
		return
	}
	check := func(list string, i int, r *Rules) {
		if !r.LeavesFailedOpen() || cluster.BuiltinLettersOf(s) != "" {
			return
		}
		if at := fmt.Sprintf("%s.%s[%d]", path, list, i); !c.reported[join(at, "dead_letter")] {
			c.errorf(join(at, "max_deliveries"), NoBuiltinLetters)
		}
	}
	for i := range s.Durables {
		check("durables", i, &s.Durables[i].Rules)
	}
	for i := range s.Templates {
		check("templates", i, &s.Templates[i].Rules)
	}
}

// builtinLettersApart refuses each way into a built-in store that a user's document could open.
func (c checker) builtinLettersApart(r *Realm) {
	if !c.typed {
		return
	}
	refuse := func(path, store, what string) {
		if IsBuiltinLetters(store) {
			c.errorf(path, "store %q is built in and has the failed messages of all stores, so it takes no %s; use another store", store, what)
		}
	}
	for i, e := range r.Endpoints {
		refuse(fmt.Sprintf("endpoints[%d].store", i), e.Store, "endpoint")
	}
	for i, l := range r.Links {
		for _, store := range slices.Concat(l.From, l.To) {
			refuse(fmt.Sprintf("links[%d]", i), store, "link")
		}
	}
	for i := range r.Clusters {
		fitted := map[Durability]bool{}
		for j, s := range r.Clusters[i].Stores {
			if !fitted[s.Durability] && !IsBuiltinLetters(s.Name) {
				fitted[s.Durability] = true
				c.builtinLettersFit(i, &r.Clusters[i], &s)
			}
			if len(s.Durables)+len(s.Templates) > 0 {
				refuse(fmt.Sprintf("clusters[%d].stores[%d]", i, j), s.Name, "durable or template")
			}
		}
	}
}

// builtinLettersFit checks that the built-in store of s has the durability of s. Otherwise it could not take the failed messages.
func (c checker) builtinLettersFit(index int, cluster *Cluster, s *Store) {
	at := indexOf(cluster.Stores, cluster.builtinLetters(cluster.ownClass(s)))
	if at >= 0 && cluster.ownClass(&cluster.Stores[at]) != cluster.ownClass(s) {
		c.errorf(fmt.Sprintf("clusters[%d].stores[%d].durability", index, at), "must be %v, because this store takes the failed messages of store %q",
			cluster.Class(s), s.Name)
	}
}
