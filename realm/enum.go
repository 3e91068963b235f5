package realm

import "fmt"

// Durability says when a member of a cluster counts a message as stored.
type Durability uint8

const (
	Memory Durability = iota + 1 // it is in the memory of the process
	Async                        // the operating system has it; it is synced at intervals
	Sync                         // it survives a power cut
)

// Kind is the type of a durable or template. It never changes.
type Kind uint8

const (
	Standard  Kind = iota + 1 // one subscriber at a time, in order
	Shared                    // many subscribers share the messages
	LastValue                 // the newest message of each key
	Map                       // the same, as a map that clients read and write
)

// Current reports whether durables of the kind keep only the newest message of each key.
func (k Kind) Current() bool { return k == LastValue || k == Map }

// PublisherMode says whether publishers wait for a confirmation.
type PublisherMode uint8

const (
	Confirm PublisherMode = iota + 1
	NoConfirm
)

// Profile is a named set of tuning values.
type Profile uint8

const (
	DefaultProfile Profile = iota + 1
	FastProfile
)

// Standby says whether a cluster with sites waits for its standby site.
type Standby uint8

const (
	StandbyAsync Standby = iota + 1 // the active site confirms alone
	StandbySync                     // it confirms only what the standby site has too
)

// The words of each enumeration, in the order of its values from 1 on.
var (
	durabilityWords = []string{"memory", "async", "sync"}
	kindWords       = []string{"standard", "shared", "last-value", "map"}
	modeWords       = []string{"confirm", "noconfirm"}
	standbyWords    = []string{"async", "sync"}
	profileWords    = []string{"default", "fast"}
)

func (d Durability) String() string    { return word(uint8(d), durabilityWords) }
func (k Kind) String() string          { return word(uint8(k), kindWords) }
func (m PublisherMode) String() string { return word(uint8(m), modeWords) }
func (s Standby) String() string       { return word(uint8(s), standbyWords) }
func (p Profile) String() string       { return word(uint8(p), profileWords) }

func word(value uint8, words []string) string {
	if value == 0 || int(value) > len(words) {
		return fmt.Sprintf("unknown(%d)", value)
	}
	return words[value-1]
}

func known(value uint8, words []string) bool {
	return value > 0 && int(value) <= len(words)
}
