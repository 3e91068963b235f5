package topology

import "strings"

// Reroutes reports whether changes may alter where a message goes, or how it is stored. Those of gateways and consumers do not.
func (t *Topology) Reroutes(changes Changes) bool {
	for key, value := range changes {
		switch {
		case strings.HasPrefix(key, GatewayPrefix), strings.HasPrefix(key, ConsumerPrefix):
		case strings.HasPrefix(key, QueuePrefix) && routingPart(value) == routingPart(t.entries[key]):
		default:
			return true
		}
	}
	return false
}

// routingPart returns the entry of a queue without the fields that only record its use.
func routingPart(value string) string {
	if value == "" {
		return ""
	}
	var q Queue
	decode(value, q.fields())
	if q.Gone { // it gets no messages, so the removal of its entry changes no route
		return ""
	}
	q.Uses, q.Asked, q.Abandoned, q.DroppedLetters = 0, 0, false, 0
	return encode(q.fields())
}
