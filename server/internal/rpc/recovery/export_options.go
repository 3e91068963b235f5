package recovery

import (
	"github.com/perdure/perdure/internal/amqp/deadletter"
	"github.com/perdure/perdure/internal/amqp/queuename"
	"github.com/perdure/perdure/realm"
)

// storeOptions is what a request says about one store.
type storeOptions struct {
	Expired          bool                `json:"Expired"`
	Without          map[string]string   `json:"Without"` // why, by the name of a durable, a queue or a destination
	Successors       map[string]string   `json:"Successors"`
	DeadLetterRoutes map[string][]string `json:"-"` // by the id of a queue; see deadLetterRoutesOf
}

// optionsFor returns what the request says about a store.
func (x *export) optionsFor(name string) storeOptions {
	c := storeOptions{Expired: x.request.GetExpired(), Without: map[string]string{}, Successors: map[string]string{}, DeadLetterRoutes: map[string][]string{}}
	messages, _ := virtualHostStores(x.view, name)
	for _, t := range x.request.GetTargets() {
		switch {
		case t.GetLetters() != nil:
			if t.GetStore() == "" || t.GetStore() == messages {
				c.DeadLetterRoutes[queuename.IDOf(t.GetName())] = t.GetLetters().GetDurables()
			}
		case t.GetStore() != "" && t.GetStore() != name:
		case t.GetSuccessor() != "":
			c.Successors[t.GetName()] = t.GetSuccessor()
		case t.GetTemporary():
			c.Without[t.GetName()] = whyTemporary
		default:
			c.Without[t.GetName()] = whyGivenUp
		}
	}
	return c
}

// deadLetterRoutesOf returns the discarding queues that a message can reach as a dead letter, by durable. It knows only what the client has sent.
func (c storeOptions) deadLetterRoutesOf(durables []string, deadLetteredFrom string) (letters map[string][]string) {
	for _, name := range durables {
		id := queuename.IDOf(name)
		if x, ok := deadletter.Parse(name); ok {
			id = x.FromID
		} else if name == realm.LettersDurable {
			id = queuename.IDOf(deadLetteredFrom)
		}
		if queues, ok := c.DeadLetterRoutes[id]; ok && id != "" {
			if letters == nil {
				letters = map[string][]string{}
			}
			letters[name] = queues
		}
	}
	return letters
}
