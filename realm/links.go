package realm

import (
	"fmt"
	"iter"
	"slices"
	"time"
)

// Limits of links.
const (
	// MaxLinkPairs bounds the pairs of all links. Each has a backlog and a stream of its own. It permits a mesh of 141 stores.
	MaxLinkPairs = 20_000
	// maxSources bounds the pairs that lead to one store, which keeps a position for each.
	maxSources = 1024
	// MaxPairMatchers bounds the bytes of the matchers of all pairs. A cluster gets the matcher of a link once for each
	// pair, and its whole definition must fit into one command.
	MaxPairMatchers = 8 << 20
)

// Link forwards the messages of each store of From to each other store of To.
type Link struct {
	Name     string // unique in the realm
	From, To []string
	// Subjects is short for a member of the matcher, as in a [Durable].
	Subjects []string
	LinkRules
}

// LinkRules say which messages a pair forwards, and how many may wait. A limit that is zero does not apply.
// All of them can change while the pair keeps its backlog.
type LinkRules struct {
	Matcher string // canonical; empty matches every message
	Relay   bool   // also forward what came by another pair, but never back to its store

	MessageTTL    time.Duration
	MessageLimit  int64
	ByteLimit     int64
	DiscardNewest bool
	DiscardRefuse bool // at a limit, the source refuses its publishers
}

// Limits returns the rules of the backlog.
func (l LinkRules) Limits() Rules {
	return Rules{MessageTTL: l.MessageTTL, MessageLimit: l.MessageLimit, ByteLimit: l.ByteLimit, DiscardNewest: l.DiscardNewest, DiscardRefuse: l.DiscardRefuse}
}

// Pair is a source and a destination. A realm has at most one link for them. So the two names identify a
// backlog, whichever link lists them.
type Pair struct{ From, To string }

func (p Pair) String() string { return quote(p.From) + " -> " + quote(p.To) }

// Pairs yields the pairs of the link, by source and then by destination.
func (l *Link) Pairs() iter.Seq[Pair] {
	return func(yield func(Pair) bool) {
		for _, from := range l.From {
			for _, to := range l.To {
				if from != to && !yield(Pair{from, to}) {
					return
				}
			}
		}
	}
}

// Pairs yields the pairs of all links in the order of the definition, each with its link. r may be nil.
func (r *Realm) Pairs() iter.Seq2[Pair, *Link] {
	return func(yield func(Pair, *Link) bool) {
		for i := 0; r != nil && i < len(r.Links); i++ {
			for p := range r.Links[i].Pairs() {
				if !yield(p, &r.Links[i]) {
					return
				}
			}
		}
	}
}

// Destinations returns the stores to which links lead.
func (r *Realm) Destinations() map[string]bool {
	stores := map[string]bool{}
	for p := range r.Pairs() {
		stores[p.To] = true
	}
	return stores
}

// rulesByPair returns the rules of each pair.
func (r *Realm) rulesByPair() map[Pair]*LinkRules {
	rules := map[Pair]*LinkRules{}
	for p, l := range r.Pairs() {
		rules[p] = &l.LinkRules
	}
	return rules
}

// Relinked returns the stores at both ends of each pair that next adds, deletes, or gives other rules.
func Relinked(old, next *Realm) map[string]bool {
	stores, before := map[string]bool{}, old.rulesByPair()
	for p, l := range next.Pairs() {
		if was := before[p]; was == nil || *was != l.LinkRules {
			stores[p.From], stores[p.To] = true, true
		}
		delete(before, p)
	}
	for p := range before {
		stores[p.From], stores[p.To] = true, true
	}
	return stores
}

// CheckRerouting returns a warning if next replaces some paths by others, and messages are relayed. The checks
// of a definition cover only the messages that travel under that definition alone.
func CheckRerouting(old, next *Realm) []Problem {
	relays := func(l Link) bool { return l.Relay }
	if old == nil || !slices.ContainsFunc(old.Links, relays) && !slices.ContainsFunc(next.Links, relays) {
		return nil
	}
	opened, opens := opening(old, next)
	closed, closes := opening(next, old)
	if !opens || !closes {
		return nil
	}
	c := newCollector(next.source)
	c.warnf("links", "the path by %v ends, and one by %v begins; with relay, a message that is on its way meanwhile may reach a store twice or never; "+
		"stop the publishers first, and wait until perdure link ls shows no backlog", closed, opened)
	return c.sorted()
}

// opening returns a pair that only next has, or that relays only there.
func opening(old, next *Realm) (Pair, bool) {
	before := old.rulesByPair()
	for p, l := range next.Pairs() {
		if was := before[p]; was == nil || l.Relay && !was.Relay {
			return p, true
		}
	}
	return Pair{}, false
}

// backlogLoss is a pair whose backlog a new definition deletes or cuts.
type backlogLoss struct {
	Pair
	ends  bool  // the pair is deleted; otherwise it gets a lower limit
	keeps int64 // see Deletion
}

// backlogLosses returns the losses of a link's pairs. next has the rules of all pairs that stay.
func (l *Link) backlogLosses(next map[Pair]*LinkRules) (losses []backlogLoss) {
	was := l.LinkRules
	if was.DiscardRefuse { // its backlog may be beyond its limits
		was.ByteLimit, was.MessageLimit = 0, 0
	}
	for p := range l.Pairs() {
		switch n := next[p]; {
		case n == nil:
			losses = append(losses, backlogLoss{Pair: p, ends: true})
		case lower(l.MessageTTL, n.MessageTTL):
			losses = append(losses, backlogLoss{Pair: p})
		case n.DiscardRefuse:
		case lower(was.ByteLimit, n.ByteLimit):
			losses = append(losses, backlogLoss{Pair: p})
		case lower(was.MessageLimit, n.MessageLimit):
			losses = append(losses, backlogLoss{Pair: p, keeps: n.MessageLimit})
		}
	}
	return losses
}

// linkDeletions is Deletions for the backlogs of links. before has the stores of old.
func linkDeletions(old, next *Realm, before map[string]*indexedStore) (list []Deletion) {
	rules := next.rulesByPair()
	pairs(old.Links, next.Links, func(o, _ *Link) {
		if o == nil {
			return
		}
		path := byName("links", o.Name)
		for _, loss := range o.backlogLosses(rules) {
			list = append(list, Deletion{Path: path, Cluster: before[loss.From].home.Name, Store: loss.From, To: loss.To, Keeps: loss.keeps})
		}
	})
	return list
}

// links records the changes of links. The loss of a backlog is a change of the link that had the pair.
func (d *differ) links(old, new *Realm) {
	rules := new.rulesByPair()
	pairs(old.Links, new.Links, func(o, n *Link) {
		switch {
		case o == nil:
			relayed := ""
			if n.Relay {
				relayed = ", also those that came by other links"
			}
			d.add(byName("links", n.Name), Create, false, "from %s to %s, %s%s, from now on", list(n.From), list(n.To), matching(n.Matcher), relayed)
		case n == nil:
			if d.backlogs(o.backlogLosses(rules)); !d.destroys {
				d.details = append(d.details, "other links continue its pairs, with their backlogs")
			}
			d.flush(byName("links", o.Name), Delete)
		default:
			linkKeys.compare(d, o, n)
			d.backlogs(o.backlogLosses(rules))
			d.flush(byName("links", n.Name), Update)
		}
	})
}

// backlogs records what the pairs of one link lose.
func (d *differ) backlogs(losses []backlogLoss) {
	var ended, cut []Pair
	for _, loss := range losses {
		if loss.ends {
			ended = append(ended, loss.Pair)
		} else {
			cut = append(cut, loss.Pair)
		}
	}
	note := func(what string, of []Pair) {
		switch {
		case len(of) == 1:
			d.details = append(d.details, fmt.Sprintf("%s %v", what, of[0]))
		case len(of) > 1:
			d.details = append(d.details, fmt.Sprintf("%s %d pairs such as %v", what, len(of), of[0]))
		}
	}
	note("deletes the backlog of", ended)
	note("a lower limit cuts the backlog of", cut)
	d.destroys = len(losses) > 0
}
