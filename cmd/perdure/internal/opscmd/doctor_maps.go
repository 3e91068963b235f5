package opscmd

import (
	"cmp"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/realm"
)

// maps warns of each store in which two maps get each other's values. It reports nothing otherwise.
func (r *report) maps(definition *realm.Realm, s *client.Status) {
	virtual := definition.VirtualStores()
	for _, c := range s.Clusters {
		for _, store := range c.Stores {
			if len(store.Durables) < 2 || virtual[store.Name] != nil {
				continue
			}
			first, second := sharingMaps(definition, store.Name, store.Durables)
			if first != "" {
				r.add("maps", warning, "", "give the store the key maps: independent, or give the maps different matchers",
					"the maps %q and %q of store %q share their values: a put into one changes the other", first, second, store.Name)
			}
		}
	}
}

// sharingMaps returns two maps of a store that share their values, or two empty names.
func sharingMaps(definition *realm.Realm, name string, durables []client.DurableStatus) (first, second string) {
	var store *realm.Store
	earlier := map[string]client.DurableStatus{} // by the field that is the key
	for _, d := range durables {
		if d.Type != realm.Map.String() {
			continue
		}
		if store == nil {
			_, store = definition.Store(name)
		}
		if store == nil || store.IndependentMaps {
			break
		}
		d.Matcher = cmp.Or(d.Matcher, "{}")
		field := keyField(store, d)
		o, found := earlier[field]
		if found && (o.Matcher == d.Matcher || o.Matcher == "{}" || d.Matcher == "{}") {
			return o.Name, d.Name
		}
		earlier[field] = d
	}
	return "", ""
}

// keyField returns the field that a listed map takes for its key. The status does not tell that of a dynamic one.
func keyField(store *realm.Store, d client.DurableStatus) string {
	for i := range store.Durables {
		if store.Durables[i].Name == d.Name {
			return store.Durables[i].Key
		}
	}
	return ""
}
