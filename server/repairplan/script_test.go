package repairplan

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/perdure/perdure/internal/lostquorum"
	"github.com/perdure/perdure/internal/scripttest"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
)

// In a script, each fact is followed by the action that it leads to. The service in seat 1 is m1, on the server s1 with the id 1.
func TestScripts(t *testing.T) {
	scripttest.Run(t, func() func(*scripttest.Command) { return new(script).run })
}

type script struct {
	*scripttest.Command
	cluster *catalog.ClusterView
	repair  interface{ Next() Action }
}

func (s *script) run(c *scripttest.Command) {
	s.Command = c
	switch c.Verb {
	case "sync", "memory": // a cluster with these seats
		s.cluster = &catalog.ClusterView{Name: "main", Durability: map[string]realm.Durability{"sync": realm.Sync, "memory": realm.Memory}[c.Verb]}
		s.cluster.Services = s.services(false)
	case "leaving":
		s.cluster.Leaving = s.services(false)
	case "standbys":
		s.cluster.Readers, s.cluster.Active, s.cluster.StandbySite = s.services(true), "east", "west"
	case "view": // fields of the cluster
		s.set(s.cluster, c.Args)
	case "copy": // number, term and index of its last entry, fields of Copies
		k := &Copies{Cluster: s.cluster}
		s.set(k, c.Args[3:])
		c.Printf("%s", k.Next(Copy{c.Num(0), c.Num(1), c.Num(2)}))
	default:
		s.learn()
		s.print(s.repair.Next())
	}
}

// learn begins a repair, or gives it facts.
func (s *script) learn() {
	switch s.Verb {
	case "return":
		s.repair = &Return{Cluster: s.cluster}
	case "forming":
		s.repair = &Forming{Cluster: s.cluster, Level: catalog.LevelLossless}
	case "resize":
		s.repair = &Resize{Cluster: s.cluster}
	case "facts":
	case "switching": // the newest view says so
		s.repair.(*Return).Switching = s.cluster
	case "copy-fails":
		s.repair.(*Forming).Copied, s.repair.(*Forming).CopyError = true, errors.New("no room")
	case "members":
		s.answer(s.members())
		return
	default:
		s.Check(errors.New("no such command"))
	}
	s.set(s.repair, s.Args)
}

func (s *script) answer(members Members) {
	switch r := s.repair.(type) {
	case *Return:
		r.Rounds = append(r.Rounds, members)
	case *Forming:
		r.Members = members
	case *Resize:
		r.Members = members
	}
}

// set sets fields. Each word is a flag, or NAME=JSON.
func (s *script) set(into any, words []string) {
	for _, word := range words {
		name, value, ok := strings.Cut(word, "=")
		if !ok {
			value = "true"
		}
		fields := json.NewDecoder(strings.NewReader(fmt.Sprintf("{%q:%s}", name, value)))
		fields.DisallowUnknownFields()
		s.Check(fields.Decode(into))
	}
}

func (s *script) services(standby bool) (list []catalog.ServiceView) {
	for i, n := range s.Args {
		list = append(list, catalog.ServiceView{
			Name: "m" + n, ServerName: "s" + n, ServerID: s.Num(i), ReplicaID: s.Num(i), Durability: s.cluster.Durability, Reader: standby, Standby: standby,
		})
	}
	return list
}

// members reads answers such as 2:lost:last="9".
func (s *script) members() Members {
	members := Members{}
	for _, word := range s.Args {
		fields := strings.Split(word, ":")
		m := lostquorum.Member{Seat: s.Number(fields[0]), Replica: s.Number(fields[0])}
		s.set(&m, fields[1:])
		members[m.Seat] = m
	}
	return members
}

func (s *script) print(a Action) {
	text := string(a.Kind)
	add := func(is bool, format string, args ...any) {
		if is {
			text += fmt.Sprintf(format, args...)
		}
	}
	add(a.Operator, " for an operator")
	add(a.Soon, " briefly")
	add(a.Why != "", ": %s", a.Why)
	if e := a.Epoch; e != nil {
		text += fmt.Sprintf(" %d with the state %q", e.Epoch, e.StateHash)
	}
	add(a.Seat != 0, " of seat %d", a.Seat)
	add(a.Seats != nil, " %v", a.Seats)
	add(a.Entry != 0, " after entry %d", a.Entry)
	add(a.Doubt, ", in doubt")
	add(a.Revision != 0, " revision %d", a.Revision)
	add(a.State.File != "", ", file %s", a.State.File)
	if e := a.Epoch; e != nil {
		add(e.Missing != nil, ", without %v", e.Missing)
		add(e.Suspended, ", suspended")
		add(e.Lossless, ", lossless")
	}
	s.Printf("%s", text)
}
