package promotion

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/perdure/perdure/cluster"
)

// Cluster is what the newest view of the realm says about a cluster with sites.
type Cluster struct {
	Seats   []uint64 // of its services in the promoted site
	Leaving []uint64 // of former services there, which the group may still have
	Sync    bool     // standby: sync

	// Settled means that the cluster is active in the promoted site, and that no switch or promotion is unfinished.
	Settled bool
	// Lossless means that an unfinished promotion of this site had a lossless plan.
	Lossless bool
	// Overrules means that the other site has had a promotion that the view lacks.
	Overrules bool
	// Unheard means that the other site has not said whether it was promoted, or knows of forgotten entries.
	Unheard bool
	// Releases is the realm's counter of releases, as far as any server that answers knows it.
	Releases uint64
	// Release means that the operator accepts the loss of confirmed messages.
	Release bool

	// Minority plants a bug for the simulator: one log counts as a majority.
	Minority bool
}

// Log is the answer of a server about one of its seats.
type Log struct {
	Seat uint64 `json:"seat,string"`
	// Remembers means that the data directory has held this seat. Otherwise the server may have forgotten a pledge.
	Remembers bool `json:"remembers,omitempty"`
	// Whole means that the replica has all that it has acknowledged. Fenced means that it has a log which may lack
	// its tail. Only with one of them is the description set.
	Whole  bool `json:"whole,omitempty"`
	Fenced bool `json:"fenced,omitempty"`
	// Astray means that the fenced log has other entries in place of confirmed ones.
	Astray bool `json:"astray,omitempty"`
	// Ended means that its server has fenced the log while it was whole, and has not asked for a new replica since. Decide does not read that.
	Ended bool `json:"ended,omitempty"`
	cluster.Description
	// Files are saved states of the cluster on that server. They count only if no seat has a log.
	Files []File `json:"files,omitempty"`
}

// File is a saved state.
type File struct {
	Name    string `json:"name"`
	Hash    string `json:"hash"`
	Epoch   uint64 `json:"epoch,string"` // of the cluster
	Term    uint64 `json:"term,string"`
	Applied uint64 `json:"applied,string"`
	Time    int64  `json:"time,string"`
}

func (f File) compare(o File) int {
	return cmp.Or(cmp.Compare(f.Epoch, o.Epoch), cmp.Compare(f.Term, o.Term), cmp.Compare(f.Applied, o.Applied))
}

// Plan says how a cluster continues.
type Plan struct {
	// Continues means that the promotion leaves the cluster as it is. Only Lossless and Doubt are set then.
	Continues bool
	// Lossless means that the cluster has all confirmed messages, and that the other site can confirm no more.
	// That holds only if Cluster.Releases counts all releases.
	Lossless bool
	// Doubt says why the plan is not lossless.
	Doubt string

	// Source is the seat whose log begins the next era. It is 0 if no seat has a log: the cluster begins with
	// File, which the server of the seat Keeper has, or empty.
	Source     uint64
	Last, Term uint64 // of the last entry that stays
	Time       int64  // of that entry
	File       File
	Keeper     uint64

	Kept  []cluster.Seat // continue under their ids, the source too
	Fresh []uint64       // seats that have pledged and are not kept; they begin empty
}

// The refusals of Decide.
var (
	ErrMinority     = errors.New("too few of its services in the site can take part")
	ErrNeedsRelease = errors.New("it may lose confirmed messages")
)

// Decide makes the plan for a cluster from the logs of the servers that have pledged. With ErrNeedsRelease, it returns the plan too.
func Decide(c Cluster, logs []Log) (Plan, error) {
	logs = slices.DeleteFunc(slices.Clone(logs), func(l Log) bool { return !c.has(l.Seat) })
	slices.SortFunc(logs, func(a, b Log) int { return cmp.Compare(a.Seat, b.Seat) })
	whole := slices.DeleteFunc(slices.Clone(logs), func(l Log) bool { return !l.Whole })
	remembering := remembering(logs)
	// If all servers answer, none of them can know more than these answers say.
	if !c.majority(c.Seats, remembering) && count(c.Seats, logs) < len(c.Seats) {
		return Plan{}, fmt.Errorf("%w: %d of %d answer with their data", ErrMinority, count(c.Seats, remembering), len(c.Seats))
	}
	// Only a majority is sure to know of a switch to the other site.
	if c.Settled && !c.Overrules && c.majority(c.Seats, whole) {
		if c.Unheard {
			return Plan{Continues: true, Doubt: unheard}, nil
		}
		return Plan{Continues: true, Lossless: true}, nil
	}
	p := c.best(logs, whole)
	for _, l := range logs {
		if slices.Contains(c.Seats, l.Seat) && !slices.ContainsFunc(p.Kept, func(s cluster.Seat) bool { return s.ID == l.Seat }) {
			p.Fresh = append(p.Fresh, l.Seat)
		}
	}
	if p.Lossless = p.Doubt == ""; !p.Lossless && (c.Sync || p.Source == 0) && !c.Release {
		return p, fmt.Errorf("%w: %s", ErrNeedsRelease, p.Doubt)
	}
	return p, nil
}

// unheard is the doubt about a cluster that continues while the other site is silent.
const unheard = "it loses all that the other site has confirmed, if that was promoted; " +
	"and if this site has returned from an older copy of its disks, only the other one has the later messages"

// best plans with the best data that the site has.
func (c Cluster) best(logs, whole []Log) (p Plan) {
	if len(whole) > 0 {
		if p = c.begin(whole, whole); p.Doubt == "" {
			return p
		}
	}
	// Among equal logs the first one wins, so the whole ones come first.
	usable := append(slices.Clone(whole), slices.DeleteFunc(slices.Clone(logs), func(l Log) bool { return l.Whole || !l.Fenced || l.Astray })...)
	if len(usable) == 0 {
		usable = slices.DeleteFunc(slices.Clone(logs), func(l Log) bool { return !l.Fenced })
	}
	if len(usable) > 0 {
		doubt := p.Doubt
		p = c.begin(usable, whole)
		if p.Doubt = doubt; !slices.ContainsFunc(whole, func(l Log) bool { return l.Seat == p.Source }) {
			p.Doubt = "its best log may lack its last entries, as after a power cut"
		}
		return p
	}
	p.Doubt = "no service in the site has a copy, so it would begin empty"
	for _, l := range logs {
		for _, f := range l.Files {
			if slices.Contains(c.Seats, l.Seat) && (p.Keeper == 0 || f.compare(p.File) > 0) {
				p.File, p.Keeper, p.Last, p.Term, p.Time = f, l.Seat, f.Applied, f.Term, f.Time
				p.Doubt = "no service in the site has a copy, so it would begin with the older state in the file " + f.Name
			}
		}
	}
	return p
}

// Forgetful reports whether no majority of some seats answers with its data.
func Forgetful(seats []uint64, logs []Log) bool {
	return 2*count(seats, remembering(logs)) <= len(seats)
}

func remembering(logs []Log) []Log {
	return slices.DeleteFunc(slices.Clone(logs), func(l Log) bool { return !l.Whole && !l.Fenced && !l.Remembers })
}

// begin chooses the beginning of an era among the usable logs, which include the whole ones.
func (c Cluster) begin(usable, whole []Log) (p Plan) {
	var doubt string
	source := slices.MaxFunc(usable, func(a, b Log) int { return a.Compare(b.Description) })
	// A set holds the commits if each of them needs a majority of it, and so one of these logs.
	holds := func(set []uint64) bool { return c.within(set) && c.majority(set, whole) }
	gate := source.Newest.Gate
	inherited := c.Lossless && holds(c.Seats)
	switch {
	case c.Overrules:
		doubt = "the other site was promoted too"
	case inherited:
	case c.Settled:
		doubt = "only a minority of its services in the site has a whole copy"
	case !c.Sync && len(gate) == 0:
		doubt = "with standby: async, the other site confirms without this one"
	case c.Releases > source.Newest.Releases:
		doubt = "this site was released, and has not caught up since"
	case len(gate) == 0 || slices.ContainsFunc(gate, func(set []uint64) bool { return !c.within(set) }):
		doubt = "the other site could confirm without this one, because of a release, a switch, or standbys that had not caught up"
	case slices.ContainsFunc(gate, func(set []uint64) bool { return !holds(set) }):
		doubt = "only a minority of the standbys has a whole copy"
	}

	// Raft obeys a change of the voters only when it has applied it.
	votes := slices.ContainsFunc(source.Committed.Voters, holds) && slices.ContainsFunc(source.Newest.Voters, holds)
	// A later leader would have its first entry in one of these logs, also after a power cut.
	all := func(set []uint64) bool { return c.within(set) && count(set, usable) == len(set) }
	votes = votes || slices.ContainsFunc(source.Committed.Voters, all) && slices.ContainsFunc(source.Newest.Voters, all)
	// Behind a closed gate, a standby gets only entries that no leader replaces.
	chosen := slices.ContainsFunc(gate, func(set []uint64) bool { return c.within(set) && c.majority(set, usable) })
	if votes || inherited || chosen {
		p = Plan{Last: source.Last, Term: source.LastTerm, Time: source.Time}
	} else { // a later leader may have replaced the rest, and confirmed other messages under the same ids
		source = slices.MaxFunc(usable, func(a, b Log) int {
			return cmp.Or(cmp.Compare(cluster.EraOf(a.CommitTerm), cluster.EraOf(b.CommitTerm)), cmp.Compare(a.Commit, b.Commit))
		})
		p = Plan{Last: source.Commit, Term: source.CommitTerm, Time: source.CommitTime}
	}
	p.Source, p.Doubt = source.Seat, doubt
	for _, l := range usable {
		if l.Seat == source.Seat || l.Whole && source.Keeps(p.Last, l.Description) {
			p.Kept = append(p.Kept, cluster.Seat{ID: l.Seat, Replica: l.Replica})
		}
	}
	return p
}

// has reports whether a seat is in the promoted site.
func (c Cluster) has(seat uint64) bool {
	return slices.Contains(c.Seats, seat) || slices.Contains(c.Leaving, seat)
}

// within reports whether a set has seats, and only those of the promoted site.
func (c Cluster) within(set []uint64) bool {
	return len(set) > 0 && !slices.ContainsFunc(set, func(seat uint64) bool { return !c.has(seat) })
}

// majority reports whether the logs are those of a majority of a set.
func (c Cluster) majority(set []uint64, logs []Log) bool {
	n := count(set, logs)
	return 2*n > len(set) || c.Minority && n > 0
}

func count(set []uint64, logs []Log) (n int) {
	for _, l := range logs {
		if slices.Contains(set, l.Seat) {
			n++
		}
	}
	return n
}
