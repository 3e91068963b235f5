package realm

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
)

// links checks each link, and then the paths that they form together.
func (c checker) links(r *Realm, stores map[string]*indexedStore) {
	names, count, errors := newNames("link", "the realm"), 0, c.errors
	known := didYouMeanStores(r)
	var matchers int64 // bytes
	for i := range r.Links {
		path, l := fmt.Sprintf("links[%d]", i), &r.Links[i]
		c.unique(names, join(path, "name"), l.Name)
		c.selection(path, &l.Matcher, &l.Subjects, c.offeredBy(l.From))
		sources, destinations := c.ends(join(path, "from"), l.From, stores, known), c.ends(join(path, "to"), l.To, stores, known)
		c.backlogLimits(path, l, sources)
		n := countPairs(l)
		matchers += int64(n) * int64(len(l.Matcher))
		switch count += n; {
		case count > MaxLinkPairs:
			c.errorf(path, "brings the realm to %d pairs of a source and a destination; use at most %d, and link many stores through a hub", count, MaxLinkPairs)
			return
		case matchers > MaxPairMatchers:
			c.errorf(path, "brings the matchers of all pairs to %d bytes, because each of its %d pairs has a copy; use at most %s, with shorter matchers or fewer pairs",
				matchers, n, FormatSize(MaxPairMatchers))
			return
		case len(sources) == 0 || len(destinations) == 0:
		case n == 0:
			c.errorf(join(path, "to"), "names only the source; name another store")
		default:
			c.destinations(join(path, "to"), sources, destinations)
			c.coversBackups(join(path, "from"), sources, destinations)
			c.coversPromotions(join(path, "from"), sources, destinations)
		}
	}
	if c.errors == errors && len(r.Links) > 0 {
		c.paths(r)
		c.fanIn(r)
		if c.typed {
			c.deadEnds(r, stores)
			c.mutualWaits(r, stores)
		}
	}
}

// deadEnds warns of the first destination of each link that keeps no message.
func (c checker) deadEnds(r *Realm, stores map[string]*indexedStore) {
	keeps := r.LetterStores()
	for i := range r.Links {
		for _, from := range r.Links[i].From {
			keeps[from] = keeps[from] || r.Links[i].Relay
		}
	}
	for i := range r.Links {
		l := &r.Links[i]
		for j, to := range l.To {
			if s := stores[to]; !keeps[to] && len(s.Durables) == 0 && !s.Retention.Any() && !slices.Equal(l.From, []string{to}) {
				c.warnf(c.item(fmt.Sprintf("links[%d].to", i), j, len(l.To)), "store %q lists no durable and has no retention, so it keeps no message "+
					"of the link unless a subscriber has created a durable; give it durables or retention", to)
				break
			}
		}
	}
}

// fanIn checks that no store has too many sources.
func (c checker) fanIn(r *Realm) {
	sources := map[string]int{}
	for i := range r.Links {
		for p := range r.Links[i].Pairs() {
			sources[p.To]++
			if sources[p.To] == maxSources+1 {
				c.errorf(fmt.Sprintf("links[%d].to", i),
					"store %q gets more than %d sources; let further hubs collect their messages, and relay from these", p.To, maxSources)
			}
		}
	}
}

// didYouMeanStores returns a function that advises on an unknown store. It lists the stores at most once.
func didYouMeanStores(r *Realm) func(string) fmt.Stringer {
	var names []string
	return func(name string) fmt.Stringer {
		if names == nil {
			names = storeNames(r)
		}
		return didYouMean(name, "stores", names)
	}
}

// countPairs counts the pairs of a link without visiting each.
func countPairs(l *Link) (n int) {
	named := make(map[string]int, len(l.To))
	for _, to := range l.To {
		named[to]++
	}
	for _, from := range l.From {
		n = min(n+len(l.To)-named[from], 1<<30)
	}
	return n
}

// ends checks the sources or the destinations of a link, and returns those that exist.
func (c checker) ends(path string, names []string, stores map[string]*indexedStore, known func(string) fmt.Stringer) (found []*indexedStore) {
	if len(names) == 0 {
		c.errorf(path, "is missing; name a store, or list several")
	}
	seen := make(map[string]bool, len(names))
	for i, name := range names {
		switch s := stores[name]; {
		case s == nil:
			c.errorf(c.item(path, i, len(names)), "there is no store %q; %s", name, known(name))
		case seen[name]:
			c.errorf(c.item(path, i, len(names)), "names store %q a second time; remove one", name)
		default:
			found = append(found, s)
		}
		seen[name] = true
	}
	return found
}

// item returns the path of one of n items. A document may give a single one without a list.
func (c checker) item(path string, i, n int) string {
	if at := fmt.Sprintf("%s[%d]", path, i); n > 1 || c.source.has(at) {
		return at
	}
	return path
}

// backlogLimits checks the limits of a link. One that drops messages must be low enough to keep room in the source.
func (c checker) backlogLimits(path string, l *Link, sources []*indexedStore) {
	c.limits(path, l.MessageLimit, l.ByteLimit, l.DiscardNewest || l.DiscardRefuse)
	if l.MessageTTL != 0 {
		c.age(join(path, "message_ttl"), l.MessageTTL, minMessageTTL)
	}
	if l.DiscardRefuse {
		return
	}
	const full = "is not below the %s of store %q, so a long outage fills that store, which then refuses its publishers; use less than %s"
	if i := slices.IndexFunc(sources, func(s *indexedStore) bool { return s.ByteLimit != 0 && l.ByteLimit >= s.ByteLimit }); i >= 0 {
		c.warnf(join(path, "byte_limit"), full, "byte_limit", sources[i].Name, FormatSize(sources[i].ByteLimit))
	}
	if i := slices.IndexFunc(sources, func(s *indexedStore) bool { return s.MessageLimit != 0 && l.MessageLimit >= s.MessageLimit }); i >= 0 {
		c.warnf(join(path, "message_limit"), full, "message_limit", sources[i].Name, plain(sources[i].MessageLimit))
	}
}

// destinations checks that each destination can take what the sources send.
func (c checker) destinations(path string, sources, destinations []*indexedStore) {
	largest := sources[0]
	for _, s := range sources {
		if s.MaxMessageSize > largest.MaxMessageSize {
			largest = s
		}
	}
	for _, s := range destinations {
		switch {
		case len(sources) == 1 && s == largest: // it gets nothing
		case s.MaxMessageSize < largest.MaxMessageSize:
			c.errorf(path, "store %q takes messages of up to %s, and its source %q of up to %s; give it a max_message_size of at least that",
				s.Name, FormatSize(s.MaxMessageSize), largest.Name, FormatSize(largest.MaxMessageSize))
		case s.someMap != "":
			c.errorf(path, "store %q has the map %q, and a link does not forward deletions of keys; "+
				"give the store maps: independent, or use type: last-value", s.Name, s.someMap)
		case s.ByteLimit != 0 && s.ByteLimit < largest.MaxMessageSize:
			c.warnf(path, "store %q has a byte_limit of %s, and its source %q takes messages of up to %s; a message that never fits stalls the pair, "+
				"so raise that limit, or lower the source's max_message_size", s.Name, FormatSize(s.ByteLimit), largest.Name, FormatSize(largest.MaxMessageSize))
		}
	}
}

// coversBackups checks that the sources can make up for the age of their destinations' scheduled backups. Each
// cluster is saved at its own times. So the file of a source may say that messages have crossed which the newest file
// of the destination lacks. The second interval is for the time that a backup takes, or for one that fails.
//
// A stored definition may have any source behind one that gets a warning. Such a definition must stay valid, so it gets a second warning.
func (c checker) coversBackups(path string, sources, destinations []*indexedStore) {
	report, warned := c.errorf, false
	for _, to := range destinations {
		need := 2 * to.home.Backup.Every
		if need <= 0 {
			continue
		}
		for _, from := range sources {
			oneFile := from.home == to.home && from.home.Class(from.Store) == to.home.Class(to.Store)
			if !oneFile && from.Retention.Time < need {
				report(path, "a scheduled backup of store %q lacks the messages that cross after it, and store %q could not send them again; give that source retention with a time of at least %s",
					to.Name, from.Name, need)
				return
			}
			if !oneFile && !warned && (from.Retention.Bytes != 0 || from.Retention.Messages != 0) {
				c.warnf(path, "the retention of store %q also ends by bytes or messages, so a link may be unable to send again what a scheduled backup of store %q lacks; "+
					"remove these limits, or make sure that they cover %s", from.Name, to.Name, need)
				report, warned = c.warnf, true
			}
		}
	}
}

// coversPromotions warns of a source that cannot send again what a promotion of its destination loses.
func (c checker) coversPromotions(path string, sources, destinations []*indexedStore) {
	for _, to := range destinations {
		if len(to.home.Sites) == 0 || to.home.Standby == StandbySync {
			continue
		}
		for _, from := range sources {
			if from.home != to.home && from.Retention == (Retention{}) {
				c.warnf(path, "a promotion may lose messages that have crossed to store %q, and store %q could not send them again; "+
					"give that source retention, or only perdure cluster recover brings them back", to.Name, from.Name)
				return
			}
		}
	}
}

// network has the stores that links name, by number.
type network struct {
	numbers  map[string]int
	stores   []linkedStore
	searches int // so far
	hops     int // that all searches have taken
}

type linkedStore struct {
	name    string
	out     []hop // for the messages that are published here
	relayed []hop // those of out that also forwarded messages take
	// neighbours has the pairs to and from the store as bytes. Stores that agree in it are interchangeable.
	neighbours []byte

	// Of the search that came here last.
	search int // its number, from 1 on
	came   hop // from which store, and by which link
}

// hop is the other store of a pair, and the position of the pair's link.
type hop struct{ store, link int }

func (n *network) number(name string) int {
	i, ok := n.numbers[name]
	if !ok {
		i = len(n.stores)
		n.numbers[name], n.stores = i, append(n.stores, linkedStore{name: name})
	}
	return i
}

func (n *network) add(p Pair, link int, relay bool) {
	from, to := n.number(p.From), n.number(p.To)
	source, destination, kind := &n.stores[from], &n.stores[to], byte(0)
	source.out = append(source.out, hop{to, link})
	if relay {
		source.relayed, kind = append(source.relayed, hop{to, link}), 1
	}
	source.neighbours = binary.AppendUvarint(append(source.neighbours, kind), uint64(to))
	destination.neighbours = binary.AppendUvarint(append(destination.neighbours, 2+kind), uint64(from))
}

// paths reports the first path by which a message reaches a store twice. It ignores matchers, because these can
// change while messages are on their way.
//
// A search visits each store at most once, and one search stands for all interchangeable stores, such as the
// spokes of a hub. So meshes and hubs take time in proportion to their pairs.
func (c checker) paths(r *Realm) {
	n := newNetwork(r)
	for _, origin := range n.origins() {
		if from, h, found := n.search(origin); found {
			c.secondArrival(r, n, from, h)
			return
		}
	}
	if c.typed {
		c.returningLetters(r, n)
	}
}

// returningLetters warns if links bring dead letters back to the store in which they have failed.
func (c checker) returningLetters(r *Realm, n *network) {
	failsTo := make([][]int, len(n.stores)) // for each store, those that send it their dead letters
	for i := range r.Clusters {
		for j := range r.Clusters[i].Stores {
			s := &r.Clusters[i].Stores[j]
			from, linked := n.numbers[s.Name]
			for name := range s.LetterStores() {
				if to, ok := n.numbers[name]; ok && linked {
					failsTo[to] = append(failsTo[to], from)
				}
			}
		}
	}
	for letters, stores := range failsTo {
		if len(stores) == 0 {
			continue
		}
		n.search(letters)
		if i := slices.IndexFunc(stores, func(s int) bool { return n.stores[s].search == n.searches }); i >= 0 {
			back := &n.stores[stores[i]]
			c.warnf(fmt.Sprintf("links[%d]", back.came.link), "brings the dead letters of store %q back to it: %s; a message that always fails then circles for ever, unless a matcher stops it",
				back.name, n.shown(n.way(stores[i])))
		}
	}
}

func newNetwork(r *Realm) *network {
	n := &network{numbers: map[string]int{}}
	for i := range r.Links {
		for p := range r.Links[i].Pairs() {
			n.add(p, i, r.Links[i].Relay)
		}
	}
	return n
}

// origins returns one of each set of interchangeable stores.
func (n *network) origins() (origins []int) {
	seen := map[string]bool{}
	for i := range n.stores {
		if key := n.stores[i].neighbours; !seen[string(key)] {
			seen[string(key)], origins = true, append(origins, i)
		}
	}
	return origins
}

// search follows a message that is published to origin. It returns the first hop that leads to a store which has the
// message already, and the store where that hop begins.
func (n *network) search(origin int) (from int, again hop, found bool) {
	n.searches++
	n.stores[origin].search, n.stores[origin].came = n.searches, hop{store: origin}
	for queue := []int{origin}; len(queue) > 0; queue = queue[1:] {
		from = queue[0]
		s := &n.stores[from]
		hops := s.relayed
		if from == origin {
			hops = s.out
		}
		n.hops += len(hops)
		for _, h := range hops {
			switch next := &n.stores[h.store]; {
			case h.store == s.came.store: // a message never goes back
			case next.search == n.searches:
				return from, h, true
			default:
				next.search, next.came = n.searches, hop{from, h.link}
				if len(next.relayed) > 0 {
					queue = append(queue, h.store)
				}
			}
		}
	}
	return 0, hop{}, false
}

// way returns the stores by which the last search came from its origin to a store.
func (n *network) way(to int) []int {
	way := []int{to}
	for ; n.stores[to].came.store != to; way = append(way, to) {
		to = n.stores[to].came.store
	}
	slices.Reverse(way)
	return way
}

// shown returns a way for a problem. It omits the middle of a long one.
func (n *network) shown(way []int) string {
	const ends = 8
	names := textsOf(way, func(i int) string { return quote(n.stores[i].name) })
	if len(names) > 2*ends+1 {
		names = slices.Replace(names, ends, len(names)-ends, "...")
	}
	return strings.Join(names, " -> ")
}

// secondArrival reports what search has found.
func (c checker) secondArrival(r *Realm, n *network, from int, h hop) {
	at, reached, second := fmt.Sprintf("links[%d]", h.link), &n.stores[h.store], append(n.way(from), h.store)
	switch {
	case slices.Index(second, h.store) < len(second)-1:
		c.errorf(at, "sends messages in a loop: %s; remove a pair, or remove relay from a link", n.shown(second))
	case from == reached.came.store:
		c.errorf(at, "repeats the pair %s of link %q; keep one, and give its matcher a list of values if need be", n.shown(second[len(second)-2:]), r.Links[reached.came.link].Name)
	default:
		c.errorf(at, "brings messages to store %q twice: by %s, and by %s; remove a pair, or remove relay from a link", reached.name, n.shown(n.way(h.store)), n.shown(second))
	}
}
