package states

import (
	"slices"

	"github.com/perdure/perdure/internal/eventlog"
	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/service"
)

// shedLost deletes the messages from an image that no member has a whole copy of. It is for the files with which a store moves, is set
// aside, or begins an epoch. The operator could not delete these messages any more, and they would hold up all others.
func (v *saving) shedLost(image *service.Image) error {
	var lost []uint64
	if err := image.ReadAll(v.m.GetStores(), func(err error) error {
		index, ok := fault.LostEntry(err)
		if !ok {
			return err
		}
		lost = append(lost, index)
		return nil
	}); err != nil {
		return err
	}
	list := image.Machine().InEntries(lost...)
	for _, c := range list {
		if !v.has(c.Name) {
			continue
		}
		first, last := c.Ranges[0].First, c.Ranges[len(c.Ranges)-1].Last
		v.s.options.Logger.Error("a saved state lacks lost messages", "cluster", v.t.Cluster.Name, "store", c.Name, "file", v.file, "ids", c.Ranges)
		v.s.options.Events.Add(eventlog.MessagesLost, v.t.Cluster.Name, "store %s continues without %s from id %v to %v, because no server has a whole copy",
			c.Name, usertext.Count(c.Messages, "message"), first, last)
	}
	return image.Machine().Shed(list)
}

// has reports whether the state is to have a store.
func (v *saving) has(store string) bool {
	return len(v.m.GetStores()) == 0 || slices.Contains(v.m.GetStores(), store)
}
