package store

// Sent is a batch that a command wants to store.
type Sent struct {
	Store uint64
	// Session and Sequence are the same in a command that a publisher has repeated. Session is 0 without a session.
	Session, Sequence uint64
	Batch             []byte // part of the command
}

// BatchesOf returns the batches of a command that publishes, forwards or transacts. It needs no state, so it cannot
// know whether a machine would accept them.
func BatchesOf(command []byte) (sent []Sent) {
	_, c := splitDelays(command)
	if len(c) == 0 {
		return nil
	}
	switch c[0] {
	case kindPublish, kindPublishControl:
		if p, ok := decodePublish(c); ok {
			return []Sent{{p.store, p.session, p.sequence, p.batch}}
		}
	case kindForward:
		if f, ok := DecodeForward(c); ok && len(f.Batch) > 0 {
			return []Sent{{Store: f.Store, Batch: f.Batch}}
		}
	case kindTransact:
		p, _ := decodePublish(c)
		if t, ok := decodeTransact(c); ok {
			for i, post := range t.Posts {
				sent = append(sent, Sent{post.GetStore(), p.session, p.sequence, t.batches[i]})
			}
		}
	}
	return sent
}
