package scrub

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/cluster/peer"
	"github.com/perdure/perdure/cluster/raftlog"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/internal/base/datadir"
	"github.com/perdure/perdure/server/internal/base/peers"
	"github.com/perdure/perdure/server/internal/state/hosted"
)

const (
	// pieceBytes bounds the data in one answer. The largest entry does not fit into one.
	pieceBytes = peer.MaxCall / 2
	// A member has lendTimeout for an answer, and a second for each lendRate bytes of it.
	lendTimeout = 2 * time.Second
	lendRate    = 1 << 20
)

// lendCall asks for a whole copy of an entry. The answer is a loan as one line of JSON, and then a piece of the data.
const lendCall = peers.Call[plea, []byte](peers.CallLend)

// plea is the question of lendCall.
type plea struct {
	Cluster uint64
	Epoch   uint16
	Member  bool // the damaged copy is a member's in that epoch
	Wanted  raftlog.Wanted
	From    int // where the piece begins in the data
}

// loan is its answer. The zero value says that the server has no whole copy.
type loan struct {
	Whole  *raftlog.Whole
	Length int    // of all the data
	Waits  string // why the server cannot say whether there is a whole copy
}

// Fetch implements raftlog.Members. It asks one server after the other, those of this site first.
func (m *Mender) Fetch(copyID uint64, w raftlog.Wanted) (*raftlog.Whole, error) {
	v, q := m.Realm.View(), plea{Cluster: datadir.ClusterOf(copyID), Wanted: w}
	if v == nil || v.ClusterByID(q.Cluster) == nil {
		return nil, nil
	}
	for _, h := range m.Services.Of(q.Cluster) {
		if h.Copy == copyID && (!h.Lost() || (w.Committed || w.Any) && m.keptHistory(h)) {
			q.Epoch, q.Member = h.Epoch, true
		}
	}
	var waits error
	down := m.Peers.Down()
	for _, s := range m.sources(v, v.ClusterByID(q.Cluster), copyID) {
		c, err := (*raftlog.Whole)(nil), errAway
		if !down[s.ServerID] {
			c, err = m.borrow(s.ServerID, q)
		}
		if c != nil {
			return c, nil
		}
		if err != nil && waits == nil {
			waits = fmt.Errorf("server %s %w", s.ServerName, err)
		}
	}
	return nil, waits
}

// keptHistory reports whether a service is fenced, and its log is a part of the history of its epoch.
func (m *Mender) keptHistory(h *hosted.Member) bool {
	return h.Lost() && !m.Engines.Astray(h.Durability, h.Copy)
}

// These follow the name of a server. They do not vary, so that neither does the status.
var (
	errAway    = errors.New("may have a whole copy, and does not answer")
	errChanged = errors.New("has sent other bytes")
)

// sources returns one service of each server that may have another copy of a cluster.
func (m *Mender) sources(v *catalog.View, c *catalog.ClusterView, copyID uint64) (list []catalog.ServiceView) {
	site := ""
	if s := v.SiteOf(m.Process.Name); s != nil {
		site = s.Name
	}
	alone := !slices.ContainsFunc(m.Services.Of(c.ID), func(h *hosted.Member) bool { return h.Copy != copyID })
	for _, s := range c.All() {
		listed := slices.ContainsFunc(list, func(o catalog.ServiceView) bool { return o.ServerID == s.ServerID })
		if s.ServerID != 0 && !listed && (s.ServerID != m.Process.ServerID() || !alone) {
			list = append(list, s)
		}
	}
	far := func(s catalog.ServiceView) int {
		if s.Site == site {
			return 0
		}
		return 1
	}
	slices.SortStableFunc(list, func(a, b catalog.ServiceView) int { return cmp.Compare(far(a), far(b)) })
	return list
}

// borrow returns a server's copy of an entry, verified, or nil if it has none.
func (m *Mender) borrow(server uint64, q plea) (*raftlog.Whole, error) {
	timeout := lendTimeout
	if n := q.Wanted.Length; n != nil {
		timeout += time.Duration(*n) * time.Second / lendRate
	}
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	var data []byte
	for {
		answer, err := lendCall.Ask(ctx, m.Peers, server, q)
		if err != nil {
			return nil, errAway
		}
		var l loan
		head, piece, _ := bytes.Cut(answer, []byte{'\n'})
		switch err := json.Unmarshal(head, &l); {
		case err != nil, l.Length > peer.MaxFrame, len(piece) == 0 && l.Length > len(data):
			return nil, errChanged
		case l.Waits != "":
			return nil, errors.New(l.Waits)
		case l.Whole == nil:
			return nil, nil
		}
		if data = append(data, piece...); len(data) < l.Length {
			q.From = len(data)
			continue
		}
		if l.Whole.Data = data; !q.Wanted.Accepts(l.Whole) {
			return nil, errChanged
		}
		return l.Whole, nil
	}
}

// lend answers lendCall. It needs no turn of a group, so two servers can ask each other at once.
func (m *Mender) lend(_ context.Context, q plea) ([]byte, error) {
	l := m.find(q)
	var piece []byte
	if l.Whole != nil {
		l.Length = len(l.Whole.Data)
		piece = l.Whole.Data[min(max(q.From, 0), l.Length):]
	}
	head, err := json.Marshal(l)
	return slices.Concat(head, []byte{'\n'}, piece[:min(len(piece), pieceBytes)]), err
}

// find looks into all copies of a cluster on this server. Those of earlier epochs count too,
// if the checksum proves the entry.
func (m *Mender) find(q plea) (l loan) {
	const notYet = "may have a whole copy, and its service does not run"
	here := m.Services.Of(q.Cluster)
	if len(here) == 0 {
		l.Waits = notYet
	}
	answered := map[uint64]bool{}
	for d := range datadir.Modes {
		for _, id := range m.Engines.Of(d, q.Cluster) {
			at := slices.IndexFunc(here, func(h *hosted.Member) bool { return q.Member && h.Copy == id && h.Epoch == q.Epoch })
			runs := at >= 0 && here[at].Running()
			kin := runs || at >= 0 && (here[at].Mending || m.keptHistory(here[at])) // all members may wait for each other
			log, err := m.Engines.Log(d, id)
			if err == nil {
				l.Whole, err = log.Lend(q.Wanted, kin)
			}
			freed := errors.Is(err, cluster.ErrCollected)
			switch {
			case l.Whole != nil:
				return loan{Whole: l.Whole}
			case freed && runs:
				l.Waits = "has freed it, so no message needs it any more"
			}
			answered[id] = (err == nil || freed) && (kin || q.Wanted.Sum != nil)
		}
	}
	if slices.ContainsFunc(here, func(h *hosted.Member) bool { return !answered[h.Copy] && !h.Lost() && !h.Running() }) {
		l.Waits = notYet
	}
	return l
}
