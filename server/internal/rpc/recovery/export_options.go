package recovery

import (
	"github.com/perdure/perdure/internal/amqp/deadletter"
	"github.com/perdure/perdure/realm"
)

// choices is what a request says about one store.
type choices struct {
	Expired    bool                `json:"Expired"`
	Without    map[string]string   `json:"Without"` // why, by the name of a durable, a queue or a destination
	Successors map[string]string   `json:"Successors"`
	Letters    map[string][]string `json:"Letters"` // by the id of a queue; see lettersOf
}

// choicesFor returns what the request says about a store.
func (x *lostExport) choicesFor(name string) choices {
	c := choices{Expired: x.request.GetExpired(), Without: map[string]string{}, Successors: map[string]string{}, Letters: map[string][]string{}}
	messages, _ := hostOf(x.view, name)
	for _, t := range x.request.GetTargets() {
		switch {
		case t.GetLetters() != nil:
			if t.GetStore() == "" || t.GetStore() == messages {
				c.Letters[queueID(t.GetName())] = t.GetLetters().GetDurables()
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

// lettersOf returns for some durables of a message which discarding queues its letter can reach, as far as the client has said that.
func (c choices) lettersOf(durables []string, diedIn string) (letters map[string][]string) {
	for _, name := range durables {
		id := queueID(name)
		if x, ok := deadletter.Parse(name); ok {
			id = x.FromID
		} else if name == realm.LettersDurable {
			id = queueID(diedIn)
		}
		if queues, ok := c.Letters[id]; ok && id != "" {
			if letters == nil {
				letters = map[string][]string{}
			}
			letters[name] = queues
		}
	}
	return letters
}
