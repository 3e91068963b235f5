package client

import (
	"slices"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/message"
)

// History says where a store has lost confirmed messages: by a promotion, when its cluster was formed again, or by a load.
// A program that records its progress keeps the lineage with its last id, and calls Lost before it continues.
type History struct {
	// Lineage stays the same as long as an id names the same message. It is 0 if the server is too old to say.
	Lineage uint64

	forks  []*perdurepb.Fork
	reused message.ID
}

// History returns the history of the store, as of the publisher's last connection.
func (p *Publisher) History() History {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.mu.history
}

// Lost reports whether the store may have lost a message that it has confirmed in a lineage, which is 0 if it is not known.
// The store then has no later message of that time either. kept is the last id that it still has from then, or 0.
func (h History) Lost(lineage uint64, id message.ID) (lost bool, kept message.ID) {
	same := lineage == 0 || h.Lineage == 0 || lineage == h.Lineage
	switch at := slices.IndexFunc(h.forks, func(f *perdurepb.Fork) bool { return f.GetEpoch() > uint32(id.Epoch()) }); {
	case at == 0 && len(h.forks) == maxForks && id.Epoch() < message.ID(h.forks[0].GetLastId()).Epoch():
		return true, 0 // the store has forgotten that fork
	case at >= 0:
		kept = message.ID(h.forks[at].GetLastId())
	case same:
		return false, id
	case h.reused != 0:
		kept = h.reused - 1
	}
	return id > kept, min(id, kept)
}

// maxForks is how many forks a store names.
const maxForks = 16

// WithLineage lets the session of WithSession continue in a store that has lost messages since it had this [History.Lineage].
// Session().Last then names the last batch that the store still has. It may be below those that were confirmed.
func WithLineage(lineage uint64) PublisherOption {
	return publisherOption(func(c *publisherConfig) { c.lineage = lineage })
}
