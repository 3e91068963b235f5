package realm

import (
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/perdure/perdure/internal/usertext"
)

// Limits of rules and of a retention.
const (
	minMessageTTL = 100 * time.Millisecond
	minAge        = time.Second           // of a retention, and of unused durables
	maxAge        = 3660 * 24 * time.Hour // of these, of messages, and of everything else that takes time
	MaxBackoff    = 32                    // waits in a list
	minWait       = 10 * time.Millisecond // in that list
	minAckTimeout = 100 * time.Millisecond
	maxTries      = 1_000_000
)

// rules checks the rules of a durable or template of a kind. Some rules make no sense for some
// kinds.
func (c checker) rules(path string, kind Kind, r *Rules) {
	discards := c.source.has(join(path, "discard"))
	for _, k := range ruleKeys {
		advice := unfit(k.name, kind, r)
		if set := k.write(r) != "" || k.name == "discard" && discards; set && advice != "" && known(uint8(kind), kindWords) {
			c.errorf(join(path, k.name), "is not for type %s; %s", kind, advice)
		}
	}
	c.ages(path, r)
	c.limits(path, r.MessageLimit, r.ByteLimit, r.DiscardNewest || r.DiscardRefuse)
	if r.DiscardNewest && r.DiscardRefuse {
		c.errorf(join(path, "discard"), "is both newest and refuse; set one")
	}
	c.priorities(path, r)
	const noStore = "needs a store for the dead letters; add dead_letter: STORE, or remove it"
	if r.DeadLetter == "" && !c.reported[join(path, "dead_letter")] {
		if r.DeadLetterExpired {
			c.errorf(join(path, "dead_letter_expired"), noStore)
		}
		if r.DeadLetterDiscarded {
			c.errorf(join(path, "dead_letter_discarded"), noStore)
		}
	}
	if r.GroupLease != 0 && r.Redelivery != RedeliverAfterLease && !c.reported[join(path, "redelivery")] {
		c.errorf(join(path, "group_lease"), "has no effect with redelivery: %s; write redelivery: lease, or remove it", r.Redelivery)
	}
	if r.MaxDeliveries != 0 {
		c.within(join(path, "max_deliveries"), int64(r.MaxDeliveries), 1, maxTries)
	}
	if r.DeadLetter != "" && r.DiscardFailed {
		c.errorf(join(path, "discard_failed"), "is given beside dead_letter; failed messages are either moved or discarded, keep one")
	}
	if n, err := strconv.Atoi(r.Priority); err == nil {
		c.errorf(join(path, "priority"), "is the name of a field, and %d looks like a number of levels; write priorities: %d", n, n)
	}
	switch at := join(path, "key"); {
	case r.Key == "" && c.source.has(at):
		c.errorf(at, "is empty; name a field, or remove the key for the one that the publisher gives")
	case r.Key != "":
		c.name(at, r.Key, "field")
	}
}

func (c checker) priorities(path string, r *Rules) {
	at := join(path, "priority")
	if r.Priority != "" || c.source.has(at) {
		c.name(at, r.Priority, "field")
	}
	if r.Priorities != 0 {
		at = join(path, "priorities")
		c.within(at, int64(r.Priorities), 2, mostPriorities)
	}
	if r.KeyOrder && (r.Priorities != 0 || r.Priority != "") {
		c.errorf(at, "does not go with key_order, because an urgent message would have to wait for the earlier ones of its key; keep one of them")
	}
}

// limits checks the limits of pending messages.
func (c checker) limits(path string, messages, bytes int64, discards bool) {
	c.notNegative(join(path, "message_limit"), messages)
	c.notNegative(join(path, "byte_limit"), bytes)
	if at := join(path, "discard"); messages == 0 && bytes == 0 && (discards || c.source.has(at)) {
		c.errorf(at, "says what happens beyond a limit, and there is none; add message_limit or byte_limit")
	}
}

// ages checks the times of rules.
func (c checker) ages(path string, r *Rules) {
	for _, age := range []struct {
		key        string
		value, low time.Duration
	}{
		{"message_ttl", r.MessageTTL, minMessageTTL},
		{"ack_timeout", r.AckTimeout, minAckTimeout},
		{"group_lease", r.GroupLease, minAckTimeout},
		{durableTTL, r.DurableTTL, minAge},
	} {
		if age.value != 0 {
			c.age(join(path, age.key), age.value, age.low)
		}
	}
	if at := join(path, "backoff"); len(r.Backoff) > MaxBackoff {
		c.errorf(at, "has %d times; use at most %d, the last one counts for all later deliveries", len(r.Backoff), MaxBackoff)
	}
	for i, wait := range r.Backoff[:min(len(r.Backoff), MaxBackoff)] {
		c.age(fmt.Sprintf("%s.backoff[%d]", path, i), wait, minWait)
	}
}

func (c checker) age(path string, value, low time.Duration) {
	if value < low || value > maxAge {
		c.errorf(path, "is %s; use %s to %s", usertext.Duration(value), low, usertext.Duration(maxAge))
	}
}

// unfit returns what to do instead if a kind of durables does not have a rule, or "" if it has it.
func unfit(key string, kind Kind, r *Rules) string {
	switch key {
	case "key":
		if !kind.Current() && (kind != Shared || !r.KeyOrder) {
			return "it is for last-value, map, and shared with key_order: true"
		}
	case "key_order":
		if kind == Standard {
			return "use type shared, because on a standard durable later messages pass one that has failed"
		}
		if kind.Current() {
			return "it is for shared"
		}
	case "priorities", "priority":
		if kind == Standard {
			return "a standard durable delivers all messages in order, so use type shared"
		}
		if kind.Current() {
			return "it is for shared"
		}
	case "spare_held":
		if kind.Current() {
			return "it is for standard and shared"
		}
	case "ack_timeout", "redelivery", "group_lease":
		if kind != Shared {
			return "it is for shared"
		}
	case "message_limit", "byte_limit", "discard":
		if kind.Current() {
			return "it keeps one message of each key; use message_ttl to forget old ones"
		}
	case "max_deliveries", "dead_letter", "dead_letter_expired", "dead_letter_discarded", "discard_failed", "backoff":
		if kind.Current() {
			return "it delivers the newest message of a key until a newer one comes, so remove it"
		}
	}
	return ""
}

func (c checker) retention(path string, s *Store) {
	r, at := s.Retention, join(path, "retention")
	if !r.Any() {
		if c.source.has(at) && !c.reported[join(at, "time")] && !c.reported[join(at, "bytes")] && !c.reported[join(at, "messages")] {
			c.errorf(at, "has no limit; give time, bytes or messages, such as {time: 24h}")
		}
		return
	}
	if r.Time != 0 {
		c.age(join(at, "time"), r.Time, minAge)
	}
	if r.Refuse && !r.onlyTime() {
		c.errorf(join(at, "discard"), "is refuse, and bytes or messages let the store drop retained messages; remove one of them")
	}
	c.notNegative(join(at, "bytes"), r.Bytes)
	c.notNegative(join(at, "messages"), r.Messages)
}

// deadLetter is the place at which messages of a store are sent to another one when they fail.
type deadLetter struct {
	path string
	to   int // index of the store in its cluster
}

// deadLetters checks that failed messages go to another store of the cluster, and that they
// cannot go in a circle.
func (c checker) deadLetters(path string, r *Realm, cluster *Cluster) {
	var index map[string]int // by name; most clusters do not need it
	from := make([][]deadLetter, len(cluster.Stores))
	for i := range cluster.Stores {
		each := func(at, name string) {
			if name == "" {
				if c.source.has(at) {
					c.errorf(at, "is empty; name a store of cluster %q, or remove the key", cluster.Name)
				}
				return
			}
			if index == nil {
				index = make(map[string]int, len(cluster.Stores))
				for j, s := range cluster.Stores {
					index[s.Name] = j
				}
			}
			if to, ok := index[name]; !ok {
				c.foreignStore(at, r, cluster, name)
			} else if to == i {
				c.errorf(at, "is the store itself; name another store of cluster %q", cluster.Name)
			} else if own, other := cluster.Class(&cluster.Stores[i]), cluster.Class(&cluster.Stores[to]); own != other {
				c.errorf(at, "store %q has durability %v, and this store %v; name a store with the same durability, because a message moves in one step", name, other, own)
			} else {
				from[i] = append(from[i], deadLetter{at, to})
			}
		}
		s := &cluster.Stores[i]
		for j := range s.Durables {
			each(fmt.Sprintf("%s.stores[%d].durables[%d].dead_letter", path, i, j), s.Durables[j].DeadLetter)
		}
		for j := range s.Templates {
			at := fmt.Sprintf("%s.stores[%d].templates[%d]", path, i, j)
			each(join(at, "dead_letter"), s.Templates[j].DeadLetter)
			for k, name := range s.Templates[j].DeadLetterStores {
				each(fmt.Sprintf("%s.dead_letter_stores[%d]", at, k), name)
			}
		}
	}
	if index == nil {
		return
	}
	c.circles(cluster, from)
	seen := make([]bool, len(from))
	for _, d := range slices.Concat(from...) {
		if !seen[d.to] {
			seen[d.to] = true
			c.lettersFit(fmt.Sprintf("%s.stores[%d].retention", path, d.to), &cluster.Stores[d.to])
		}
	}
}

// lettersFit warns if the retention of a store that takes dead letters lets it become full. Other stores
// give up retained messages when they need room.
func (c checker) lettersFit(path string, s *Store) {
	const full = "can fill the store up to its %s of %s, and then it refuses dead letters; give retention fewer %s"
	r := s.Retention
	if r.Any() && s.MessageLimit != 0 && (r.Messages == 0 || r.Messages >= s.MessageLimit) {
		c.warnf(path, full, "message_limit", plain(s.MessageLimit), "messages")
	}
	if r.Any() && s.ByteLimit != 0 && (r.Bytes == 0 || r.Bytes >= s.ByteLimit) {
		c.warnf(path, full, "byte_limit", FormatSize(s.ByteLimit), "bytes")
	}
}

// foreignStore reports that a cluster does not have the store of a dead_letter.
func (c checker) foreignStore(at string, r *Realm, cluster *Cluster, name string) {
	if other, _ := r.Store(name); other != nil {
		c.errorf(at, "store %q is in cluster %q; name a store of cluster %q, because a message moves in one step", name, other.Name, cluster.Name)
		return
	}
	c.errorf(at, "there is no store %q; %s", name, didYouMean(name, fmt.Sprintf("stores of cluster %q", cluster.Name), namesOf(cluster.Stores)))
}

// circles reports each dead_letter that closes a circle. from has those of each store.
func (c checker) circles(cluster *Cluster, from [][]deadLetter) {
	done, way := make([]bool, len(from)), make([]int, 0, len(from))
	place := make([]int, len(from)) // in way, from 1 on
	var visit func(store int)
	visit = func(store int) {
		way = append(way, store)
		place[store] = len(way)
		for _, d := range from[store] {
			if first := place[d.to]; first > 0 {
				var names []string
				for _, i := range append(slices.Clone(way[first-1:]), d.to) {
					names = append(names, cluster.Stores[i].Name)
				}
				c.errorf(d.path, "sends failed messages in a circle (%s); name a store whose durables have no dead_letter", list(names))
			} else if !done[d.to] {
				visit(d.to)
			}
		}
		way, place[store], done[store] = way[:len(way)-1], 0, true
	}
	for i := range from {
		if !done[i] {
			visit(i)
		}
	}
}
