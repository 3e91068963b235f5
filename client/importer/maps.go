package importer

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/message"
)

// No publish reaches an independent map. So the import puts a line into each such map that its durables name, and publishes it only if it
// names another durable too. It creates the maps that the export has marked. For example, an export of the maps stock and price
// returns each value to its own map.
//
// An export is older than the map, so a put could undo a later change. The import therefore replaces no value unless the options say so.
//
// The session file records how far the puts have come, so the next run repeats at most those of one batch.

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

// sort returns the maps that a line names, and whether it is to be published. marked are those that the export calls maps.
func (m mapping) sort(durables, marked []string) (into []string, published bool) {
	for _, name := range durables {
		if m[name] || m != nil && slices.Contains(marked, name) {
			into = append(into, name)
		}
	}
	return into, len(into) == 0 || len(into) < len(durables)
}

// mayBeMap returns the first durable of a line with a key, if the store has none of them. An export of shared maps marks no map.
func (m mapping) mayBeMap(line *message.Message, durables []string) string {
	exists := func(name string) bool {
		_, ok := m[name]
		return ok
	}
	if m == nil || line.Key == "" || len(durables) == 0 || slices.ContainsFunc(durables, exists) {
		return ""
	}
	return durables[0]
}

// warnOfMaps warns once of each such durable, before a batch is published.
func (i *Import) warnOfMaps(b *batch) {
	for _, name := range b.doubted {
		if slices.Contains(i.doubted, name) || len(i.doubted) == maxDoubted {
			continue
		}
		i.doubted = append(i.doubted, name)
		text := fmt.Sprintf("%s has lines of the durable %q, which the store lacks, so the import publishes them; "+
			"if it is a map, create it first with perdure durable create --type map", i.input.name, name)
		if i.options.OnWarning != nil {
			i.options.OnWarning(text)
		} else {
			i.warnings = append(i.warnings, text)
		}
	}
}

// maxDoubted limits these warnings.
const maxDoubted = 10

// intoNamedMap sends the held message into the map that the options name. Without one, it refuses the value of a map: workers would get it as a job.
func (b *batcher) intoNamedMap(m *message.Message) error {
	switch {
	case b.mapName == "" && b.in.OfMap():
		wrong := refusal(invalidArgument, nil, "%s:%d: the line is a value of a map, and does not say of which; name the map", b.name, b.first)
		wrong.NeedsMap = true
		return wrong
	case b.mapName == "":
	case m.Key == "" || b.lost != nil:
		return refusal(invalidArgument, nil, "%s:%d: map %s takes only lines with a key, and none of perdure site lost", b.name, b.first, b.mapName)
	default:
		b.into, b.published = []string{b.mapName}, false
	}
	return nil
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
	if b.doubted != "" && b.into == nil && len(out.doubted) < maxDoubted && !slices.Contains(out.doubted, b.doubted) {
		out.doubted = append(out.doubted, b.doubted)
	}
}

// put carries out the puts of a batch, and reports its lines that are not published.
func (r *run) put(ctx context.Context, b *batch, sent chan<- sentBatch) error {
	r.warnOfMaps(b)
	switch done := r.session.put; {
	case b.puts == nil:
		return nil
	case b.last == done.Put && b.sum != done.Sum:
		return refusal(invalidArgument, nil, "%s has changed: its first %d lines are imported, and differ from the present ones", r.input.name, done.Put)
	case b.last <= done.Put:
		r.known += b.onlyPut
		return nil
	}
	for _, name := range slices.Sorted(maps.Keys(b.puts)) {
		if err := r.putInto(ctx, name, b.puts[name]); err != nil {
			return fmt.Errorf("%s, lines %d to %d: %w", r.input.name, b.first, b.last, err)
		}
	}
	if b.onlyPut > 0 {
		last := b.last
		if len(b.messages) > 0 { // the lines count as done only with these
			last = b.first
		}
		receipt := client.Receipt{Store: r.input.store, Confirmed: true, Interested: true}
		sent <- sentBatch{Pending: settled(receipt), first: b.first, last: last, messages: b.onlyPut}
	}
	return r.session.append(sessionLine{Put: b.last, Sum: b.sum})
}

// keysAtOnce is how many present values the import reads with one call.
const keysAtOnce = 4096

// putInto puts values into one map.
func (r *run) putInto(ctx context.Context, name string, values []*message.Message) error {
	m, err := r.client.Map(ctx, r.endpoint, name)
	if err != nil {
		return err
	}
	if !r.options.Overwrite {
		for some := range slices.Chunk(values, keysAtOnce) {
			if err := refuseChanges(ctx, m, name, some); err != nil {
				return err
			}
		}
	}
	return m.PutMessages(ctx, values...)
}

// refuseChanges returns an error if the map has another value for the key of one of the messages.
func refuseChanges(ctx context.Context, m *client.Map, name string, values []*message.Message) error {
	keys, err := m.KeysOf(values...)
	if err != nil {
		return err
	}
	present, err := m.GetMany(ctx, keys)
	if err != nil {
		return fmt.Errorf("compare with the present values: %w", err)
	}
	for i, e := range present {
		if !e.Exists() {
			continue
		}
		has, err := e.Message()
		if err != nil {
			return err
		}
		if !has.Equal(values[i]) {
			wrong := refusal(invalidArgument, nil, "map %s has another value for the key %q; remove that line, or let the import replace values", name, e.Key)
			wrong.Overwrites = true
			return wrong
		}
	}
	return nil
}
