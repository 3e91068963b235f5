package promotion

import (
	"errors"
	"reflect"
	"testing"

	"github.com/perdure/perdure/cluster"
)

var east, west = []uint64{1, 2, 3}, []uint64{4, 5, 6}

// standby is a whole log of term 2 whose voters are in the east.
func standby(seat, commit, last uint64, gate ...[]uint64) Log {
	q := cluster.Quorums{Voters: [][]uint64{east}, Gate: gate}
	return Log{Seat: seat, Whole: true, Description: cluster.Description{
		Replica: 100 + seat, Commit: commit, CommitTerm: 2, CommitTime: int64(commit), Last: last, LastTerm: 2, Time: int64(last),
		Newest: q, Committed: q, Terms: []cluster.TermStart{{Index: 1, Term: 2}},
	}}
}

func voting(l Log, committed, newest []uint64) Log {
	l.Committed.Voters, l.Newest.Voters = [][]uint64{committed}, [][]uint64{newest}
	return l
}

func fenced(l Log) Log {
	l.Whole, l.Fenced = false, true
	return l
}

const era2 = 2 << 40

// begun is a log that has begun era 2 after its entry 7.
func begun(seat uint64) Log {
	l := voting(standby(seat, 8, 8), west, west)
	l.CommitTerm, l.LastTerm, l.Terms = era2, era2, append(l.Terms, cluster.TermStart{Index: 8, Term: era2})
	return l
}

func plan(source, last, term uint64, lossless bool, kept []uint64, fresh ...uint64) Plan {
	p := Plan{Source: source, Last: last, Term: term, Time: int64(last), Lossless: lossless, Fresh: fresh}
	for _, seat := range kept {
		p.Kept = append(p.Kept, cluster.Seat{ID: seat, Replica: 100 + seat})
	}
	return p
}

func TestDecide(t *testing.T) {
	t.Parallel()
	two, stays := west[:2], Plan{Continues: true, Lossless: true}
	forgetful, wiped := Log{Seat: 5, Remembers: true}, Log{Seat: 5}
	astray := fenced(standby(5, 7, 8))
	astray.Astray = true
	for name, tc := range map[string]struct {
		c    Cluster
		logs []Log
		want Plan
		err  error
	}{
		"async cuts at the greatest commit": {logs: []Log{standby(4, 5, 9), standby(5, 7, 8)}, want: plan(5, 7, 2, false, two)},
		"sync keeps the best tail":          {c: Cluster{Sync: true}, logs: []Log{standby(4, 5, 9, west), standby(5, 7, 8, west)}, want: plan(4, 9, 2, true, two)},
		"voters keep the best tail":         {logs: []Log{voting(standby(4, 5, 9), west, west), standby(5, 7, 8)}, want: plan(4, 9, 2, false, two)},
		"votes that are not applied":        {logs: []Log{voting(standby(4, 5, 9), east, west), standby(5, 7, 8)}, want: plan(5, 7, 2, false, two)},

		"a minority":                {logs: []Log{standby(4, 5, 9)}, err: ErrMinority},
		"a seat of the other site":  {logs: []Log{standby(4, 5, 9), standby(1, 5, 9)}, err: ErrMinority},
		"the planted minority":      {c: Cluster{Sync: true, Minority: true}, logs: []Log{standby(4, 5, 9, west)}, want: plan(4, 9, 2, true, west[:1])},
		"a lost disk":               {logs: []Log{standby(4, 5, 9), wiped}, err: ErrMinority},
		"lost disks, all answer":    {logs: []Log{standby(4, 5, 9), wiped, {Seat: 6}}, want: plan(4, 5, 2, false, west[:1], 5, 6)},
		"a power loss":              {logs: []Log{standby(4, 5, 9), forgetful}, want: plan(4, 5, 2, false, west[:1], 5)},
		"a power loss under sync":   {c: Cluster{Sync: true}, logs: []Log{standby(4, 5, 9, west), forgetful}, err: ErrNeedsRelease},
		"no whole copy":             {logs: []Log{{Seat: 4, Remembers: true}, forgetful}, err: ErrNeedsRelease},
		"no whole copy, released":   {c: Cluster{Release: true}, logs: []Log{{Seat: 4, Remembers: true}, forgetful}, want: Plan{Fresh: two}},
		"an open gate":              {c: Cluster{Sync: true}, logs: []Log{standby(4, 5, 9), standby(5, 7, 8, west)}, err: ErrNeedsRelease},
		"an open gate, released":    {c: Cluster{Sync: true, Release: true}, logs: []Log{standby(4, 5, 9), standby(5, 7, 8)}, want: plan(5, 7, 2, false, two)},
		"a half closed gate":        {c: Cluster{Sync: true}, logs: []Log{standby(4, 5, 9, nil, west), standby(5, 7, 8)}, err: ErrNeedsRelease},
		"the gate of a switch":      {c: Cluster{Sync: true}, logs: []Log{standby(4, 5, 9, west, east), standby(5, 7, 8)}, err: ErrNeedsRelease},
		"a gate with a former seat": {c: Cluster{Sync: true, Leaving: []uint64{9}}, logs: []Log{standby(4, 5, 9, []uint64{4, 5, 9}), standby(5, 7, 8)}, want: plan(4, 9, 2, true, two)},

		"a known release":        {c: Cluster{Sync: true, Releases: 1}, logs: []Log{standby(4, 5, 9, west), standby(5, 7, 8, west)}, err: ErrNeedsRelease},
		"fenced logs":            {logs: []Log{fenced(standby(4, 5, 9)), fenced(standby(5, 7, 8))}, want: plan(5, 7, 2, false, west[1:2], 4)},
		"a fenced log is ahead":  {logs: []Log{standby(4, 5, 9), fenced(standby(5, 7, 8))}, want: plan(5, 7, 2, false, two)},
		"an astray log is ahead": {logs: []Log{standby(4, 5, 9), astray}, want: plan(4, 5, 2, false, west[:1], 5)},
		"fenced logs under sync": {c: Cluster{Sync: true}, logs: []Log{standby(4, 5, 9, west), fenced(standby(5, 7, 8, west))}, err: ErrNeedsRelease},
		"a whole majority is enough": {
			c: Cluster{Sync: true}, logs: []Log{standby(4, 5, 8, west), standby(5, 7, 8, west), fenced(standby(6, 7, 9, west))}, want: plan(4, 8, 2, true, two, 6),
		},
		"the newest file": {
			c: Cluster{Release: true}, logs: []Log{{Seat: 4, Remembers: true, Files: []File{{Applied: 3}}}, {Seat: 5, Remembers: true, Files: []File{{Applied: 6}}}},
			want: Plan{File: File{Applied: 6}, Keeper: 5, Last: 6, Fresh: two},
		},

		"an active cluster":         {c: Cluster{Sync: true, Settled: true}, logs: []Log{standby(4, 5, 9), standby(5, 7, 8)}, want: stays},
		"its other site is silent":  {c: Cluster{Sync: true, Settled: true, Unheard: true}, logs: []Log{standby(4, 5, 9), standby(5, 7, 8)}, want: Plan{Continues: true}},
		"its power loss":            {c: Cluster{Settled: true}, logs: []Log{standby(4, 5, 9), forgetful}, want: plan(4, 5, 2, false, west[:1], 5)},
		"its minority":              {c: Cluster{Settled: true}, logs: []Log{standby(4, 5, 9)}, err: ErrMinority},
		"its lost disks":            {c: Cluster{Settled: true}, logs: []Log{standby(4, 5, 9), wiped, {Seat: 6}}, want: plan(4, 5, 2, false, west[:1], 5, 6)},
		"all its disks":             {c: Cluster{Settled: true}, logs: []Log{{Seat: 4}, wiped, {Seat: 6}}, err: ErrNeedsRelease},
		"a conflict":                {c: Cluster{Settled: true, Overrules: true}, logs: []Log{begun(4), begun(5)}, want: plan(4, 8, era2, false, two)},
		"a conflict under sync":     {c: Cluster{Sync: true, Overrules: true, Lossless: true}, logs: []Log{begun(4), begun(5)}, err: ErrNeedsRelease},
		"a repetition":              {c: Cluster{Sync: true, Lossless: true}, logs: []Log{begun(4), standby(5, 7, 7, west)}, want: plan(4, 8, era2, true, two)},
		"a replica past the fork":   {logs: []Log{begun(4), standby(5, 9, 9)}, want: plan(4, 8, era2, false, west[:1], 5)},
		"an earlier era is no base": {logs: []Log{voting(begun(4), east, east), standby(5, 9, 9)}, want: plan(4, 8, era2, false, west[:1], 5)},
	} {
		tc.c.Seats = west
		got, err := Decide(tc.c, tc.logs)
		if err == nil && got.Lossless != (got.Doubt == "") {
			t.Errorf("%s: lossless is %v, and the doubt %q", name, got.Lossless, got.Doubt)
		}
		if got.Doubt = ""; !errors.Is(err, tc.err) || err == nil && !reflect.DeepEqual(got, tc.want) {
			t.Errorf("%s: %+v, %v; want %+v, %v", name, got, err, tc.want, tc.err)
		}
	}
}
