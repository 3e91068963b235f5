package importer

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/message"
)

// No publish reaches an independent map. So a line whose durables name such a map becomes a put into it, and is published only if it
// names another durable too. For example, an export of the maps stock and price returns each value to its own map.
//
// The puts of a batch precede its messages, so a stored batch proves that its puts are done. Other puts are repeated by the next run.

// mapping has the durables of a store with independent maps. true marks a map.
type mapping map[string]bool

// mapping returns nil unless the maps of the target are independent. It is empty if the user may not list the durables.
func (t *Target) mapping() mapping {
	switch {
	case !t.independent:
		return nil
	case t.limits == nil:
		return mapping{}
	}
	return t.limits.durables
}

// sort returns the maps that a line names, and whether it is to be published.
func (m mapping) sort(durables []string) (into []string, published bool) {
	for _, name := range durables {
		if m[name] {
			into = append(into, name)
		}
	}
	return into, len(into) == 0 || len(into) < len(durables)
}

// missing returns the name of a durable that may be a map, if the store has none of the durables of a line.
func (m mapping) missing(line *message.Message, durables []string) string {
	exists := func(name string) bool {
		_, ok := m[name]
		return ok
	}
	if m == nil || line.Key == "" || len(durables) == 0 || slices.ContainsFunc(durables, exists) {
		return ""
	}
	return durables[0]
}

// addPuts adds the held message to the puts of a batch.
func (b *batcher) addPuts(out *batch) {
	if out.puts == nil && len(b.into) > 0 {
		out.puts = map[string][]*message.Message{}
	}
	for _, name := range b.into {
		out.puts[name] = append(out.puts[name], b.held)
		out.putBytes += len(b.raw)
	}
	if !b.published {
		out.onlyPut++
	}
	if out.missing == "" {
		out.missing = b.missing
	}
}

// put carries out the puts of a batch.
func (r *run) put(ctx context.Context, b *batch) error {
	if b.missing != "" && !r.warnedOfMaps {
		r.warnedOfMaps = true
		r.warnings = append(r.warnings, fmt.Sprintf("%s:%d: the store has no durable %q, so the import has published its lines; "+
			"if it is a map, create it with perdure durable create --type map, and import its lines again", r.input.name, b.first, b.missing))
	}
	for _, name := range slices.Sorted(maps.Keys(b.puts)) {
		m, err := r.client.Map(ctx, r.endpoint, name, client.MustExist())
		if err == nil {
			err = m.PutMessages(ctx, b.puts[name]...)
		}
		if err != nil {
			return fmt.Errorf("%s, lines %d to %d: %w", r.input.name, b.first, b.last, err)
		}
	}
	r.onlyPut += b.onlyPut
	return nil
}
