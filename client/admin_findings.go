package client

import (
	"fmt"
	"slices"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/message"
)

// Finding is a warning or a problem of a status, as data.
type Finding struct {
	// Kind is a stable name such as "disk-full"; docs/reference/json-output.md lists them.
	Kind string `json:"kind"`
	// Server is set for the kinds that concern one server.
	Server string `json:"server,omitempty"`
	// Text says what is wrong, and Advice what to do. Advice is empty if Text includes it. Their wording may change.
	Text   string `json:"text"`
	Advice string `json:"advice,omitempty"`
	// Problem says that an operator should act now.
	Problem bool `json:"problem"`
}

func findingsOf(sent []*perdurepb.Finding) (list []Finding) {
	for _, f := range sent {
		list = append(list, Finding{Kind: f.Kind, Server: f.Server, Text: f.Text, Advice: f.Advice, Problem: f.Problem})
	}
	return list
}

// mergeFindings adds the findings of another server. During an upgrade, two servers may report the same one with and without its kind.
func mergeFindings(list, more []Finding) []Finding {
	for _, f := range more {
		i := slices.IndexFunc(list, func(known Finding) bool {
			return known == f || known.Text == f.Text && (known.Kind == "" || f.Kind == "")
		})
		switch {
		case i < 0:
			list = append(list, f)
		case f.Kind != "":
			list[i] = f
		}
	}
	return list
}

// StuckKeys describes the keys of a durable with key_order that make no progress: the first message of
// such a key was delivered and stays unacknowledged, while others wait behind it. It is the zero value if
// no key is stuck.
type StuckKeys struct {
	Count uint64 `json:"count"` // at most 10,000
	// Full says that so many keys are unfinished that the durable takes no further ones.
	Full bool `json:"full,omitempty"`

	// The rest describes the key that has been stuck longest. Key is shortened, and quoted unless it is
	// plain text. Only a [DurableInfo] has it, and only for a user who may read the durable's messages.
	Key     string     `json:"key,omitempty"`
	FirstID message.ID `json:"first_id,omitempty"`
	Waiting uint64     `json:"waiting,omitempty"` // messages behind the first one; some may have expired
	Seconds uint64     `json:"for_s,omitempty"`   // how long they have waited for it under this leader
}

func stuckKeysOf(p *perdurepb.StuckKeys) StuckKeys {
	return StuckKeys{
		Count: p.GetCount(), Full: p.GetFull(), Key: p.GetKey(), FirstID: message.ID(p.GetMessageId()), Waiting: p.GetWaiting(), Seconds: p.GetForMs() / 1000,
	}
}

// String says in one line what is stuck. It is empty for the zero value.
func (k StuckKeys) String() string {
	text := ""
	if k.Count > 0 {
		key := "a key"
		if k.Key != "" {
			key = "key " + k.Key
		}
		waited := time.Duration(k.Seconds) * time.Second
		text = fmt.Sprintf("%s has waited %v for the acknowledgement of message %d, with %d more behind it", key, waited, uint64(k.FirstID), k.Waiting)
	}
	if k.Count > 1 {
		text += fmt.Sprintf("; %d keys are stuck", k.Count)
	}
	if k.Full && text != "" {
		text += "; "
	}
	if k.Full {
		text += "so many keys are unfinished that no new key is served"
	}
	return text
}
