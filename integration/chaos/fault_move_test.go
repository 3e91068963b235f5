package chaos

import (
	"errors"
	"slices"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/realm"
)

// mostMoving is how many workloads one fault moves at most.
const mostMoving = 6

// moveStores moves the stores of some workloads to the other cluster. Their clients continue there, and all
// their checks still hold.
var moveStores = fault{name: "move", kind: operation, early: true, do: func(u *turn) error {
	if !u.hasSecond() {
		return errNotNow
	}
	def, _, err := newest(u.call(), u.admin)
	if err != nil {
		return err
	}
	clusters := []string{"main", "second"}
	if c, _ := def.Store(u.movable(def, "")[0].stores[0].name); c.Name == "second" { // the fuller cluster more often gives stores away
		slices.Reverse(clusters)
	}
	from, to := clusters[0], clusters[1]
	moving := u.movable(def, from)
	moving = moving[:1+u.rng.IntN(min(len(moving), mostMoving))]
	stores := storesOf(moving)
	u.say("from %s to %s: %v", from, to, stores)
	return u.move(u.admin, clusters, moving, func(def *realm.Realm) error {
		for _, name := range stores {
			old, s := def.Store(name)
			moved := *s
			old.Stores = slices.DeleteFunc(old.Stores, func(s realm.Store) bool { return s.Name == name })
			def.Cluster(to).Stores = append(def.Cluster(to).Stores, moved)
		}
		return nil
	})
}}

// movable returns, in a random order, the workloads in a cluster, or in all if it is "". Each store that may move
// alone counts as a workload.
func (u *turn) movable(def *realm.Realm, cluster string) (list []workload) {
	for _, w := range u.workloads {
		stores := w.stores
		w.stores = nil
		for _, s := range stores {
			if w.apart || s.apart {
				list = append(list, workload{stores: []store{s}})
			} else {
				w.stores = append(w.stores, s)
			}
		}
		if w.stores != nil {
			list = append(list, w)
		}
	}
	return shuffled(u.rng, slices.DeleteFunc(list, func(w workload) bool {
		c, _ := def.Store(w.stores[0].name)
		return cluster != "" && c.Name != cluster
	}))
}

func storesOf(list []workload) (names []string) {
	for _, w := range list {
		for _, s := range w.stores {
			names = append(names, s.name)
		}
	}
	return names
}

// move applies a change that moves the stores of workloads, as docs/reference/definition.md says. It resumes the clusters in a
// random order. If that fails, heals repeats it.
func (u *turn) move(admin *admin.Client, clusters []string, moving []workload, change func(*realm.Realm) error) (err error) {
	u.unsettles(timeStood)
	if slices.ContainsFunc(moving, func(w workload) bool { return w.proves != nil }) {
		u.unsettles(newHistory)
	}
	for _, name := range clusters {
		if err == nil {
			_, err = admin.SuspendCluster(u.call(), name)
		}
	}
	if err == nil {
		err = editRealm(u.call(), admin, func(def *realm.Realm) error {
			failed := change(def)
			followClasses(def)
			return failed
		})
	}
	if err == nil && u.rng.IntN(4) == 0 && slices.ContainsFunc(u.faults, func(f fault) bool { return f.name == "backup" }) {
		err = u.backUp(u.fleet.Connect(), "while stores move")
	}
	u.lasts(time.Second)
	for _, name := range shuffled(u.rng, clusters) {
		err = errors.Join(err, u.resumeMoved(admin, name))
	}
	return err
}

// followClasses gives the built-in store of each class that class while other stores have it, and the class of its cluster otherwise.
// So it keeps its letters, and a part ends when the stores of the workloads have left it.
func followClasses(def *realm.Realm) {
	for i := range def.Clusters {
		c := &def.Clusters[i]
		for _, class := range classes {
			letters := c.Store(realm.BuiltinLetters(realm.PartName(c.Name, class)))
			if letters == nil {
				continue
			}
			letters.Durability = 0
			if slices.ContainsFunc(c.Stores, func(s realm.Store) bool { return s.Durability == class }) {
				letters.Durability = class
			}
		}
	}
}

// resumeMoved resumes a cluster. A rehearsal counts only faults that succeed, and its stores move slowly, one after the other.
// So it repeats the command once while they are copied, as the error advises.
func (u *turn) resumeMoved(admin *admin.Client, cluster string) error {
	err := admin.ResumeCluster(u.call(), cluster)
	if u.rehearsal && errors.Is(err, client.ErrLoading) {
		return admin.ResumeCluster(u.call(), cluster)
	}
	return err
}
