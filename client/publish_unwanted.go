package client

import "slices"

// MustBeWanted makes a publisher get ErrUnwanted for a message that no durable, link or retention of the store wants. Without
// it, the store confirms such a message and drops it, unless its definition has unwanted: refuse.
//
// The store refuses the whole batch, so messages that Publish or PublishAsync have joined fail together. With
// WithBatchTarget(1), each message has its own outcome. An endpoint that confirms nothing confirms these messages all the
// same. The option does not go with NonPersistent.
func MustBeWanted() PublisherOption {
	return publisherOption(func(c *publisherConfig) { c.mustBeWanted = true })
}

// MustBeWanted makes the transaction fail with ErrUnwanted if a store would drop one of its messages. See the function [MustBeWanted].
func (t *Tx) MustBeWanted() *Tx {
	if !t.frozen() {
		t.wanted = true
	}
	return t
}

// OnWarning makes Subscribe or EnsureDurable call f for each probable mistake in the options Match and Subjects, before it
// returns without an error. An example is the pattern "orders.#", in which # is not a wildcard. The client
// logs the warnings too.
func OnWarning(f func(text string)) SubscribeOption {
	return subscribeOption(func(c *subscribeConfig) { c.onWarning = f })
}

// warn reports the warnings of the client, and those that only the server has found.
func (s *Subscription) warn(told []string) {
	all := slices.Concat(s.cfg.warnings, told)
	for i, text := range all {
		if slices.Index(all, text) < i {
			continue
		}
		s.c.cfg.Log.Warn("the durable may miss messages", "endpoint", s.endpoint, "durable", s.cfg.durable, "why", text)
		if s.cfg.onWarning != nil {
			s.cfg.onWarning(text)
		}
	}
}
