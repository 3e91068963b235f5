package realm

// CheckChange returns the impossible changes from old to new. new itself must be
// valid. old may be nil. The problems have the places in new's document.
// A new matcher is among them, unless [CheckChangeWith] permits it.
func CheckChange(old, new *Realm) []Problem { return CheckChangeWith(old, new, Permitted{}) }

// CheckResize is CheckChange for a definition that may also change the services and the
// durability of clusters.
func CheckResize(old, new *Realm) []Problem {
	return CheckChangeWith(old, new, Permitted{Services: true})
}

// MoveServices returns a document in which the services are on their new servers. The rest
// of the text stays as it is.
func MoveServices(file string, document []byte, moves []Move) ([]byte, error) {
	return ReplaceServers(file, document, moves, nil)
}

// Extend returns a document with further endpoints, which the realm must lack, and their stores. The
// rest of the text stays as it is. If the result is not valid, the error is a *Problems.
func Extend(file string, document []byte, list []*Addition) ([]byte, error) {
	r, err := Parse(file, document)
	if err != nil {
		return nil, err
	}
	want, groups, err := r.with(list)
	if err != nil {
		return nil, err
	}
	text, _ := addGroups(document, nil, groups)
	if again, err := Parse(file, text); err != nil || !again.equal(want) {
		return nil, unusualForm(list)
	}
	return text, nil
}

// RulesOf returns the rules of a durable: those of its entry in the definition or, if it is dynamic, those that
// its template has now. It knows nothing of a dynamic durable's own rules. It returns nil if the definition lacks the
// store, or the entry.
func (r *Realm) RulesOf(store, durable string, dynamic bool, template string) *Rules {
	if _, s := r.Store(store); s != nil && dynamic {
		t, _ := s.Template(template) // without its template, a durable has no rules
		return &t.Rules
	} else if s != nil && s.Durable(durable) != nil {
		return &s.Durable(durable).Rules
	}
	return nil
}
