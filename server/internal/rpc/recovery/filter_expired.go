package recovery

import (
	"cmp"
	"slices"

	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/store"
)

// A queue for retries hands its messages on when they expire. So a recovery stores an expired message there, and it becomes a dead letter
// at once. If its next durable is full, that one discards the letter.
//
// So the message needs room in each discarding durable that its letter may reach, beside the letters that are on their way.
// For example, 5 lost messages of retry have expired, and parked has room for 2. Retry gets 2, and the others wait for a later run.

// letterRoom is the room of a durable that dead letters may reach.
type letterRoom struct {
	left       amount
	target     string // a key of triage.used
	name       string // in words
	way, after uint64 // in a virtual host: the store of letters, and its last id
	coming     amount // letters that may be on their way there
}

func lettersExpired(d store.Durable) bool { return d.Letters(store.Expired) && !d.Kind().Keyed() }

func (c candidate) asLetter() amount { return amount{1, max(c.bytes, c.onward.Bytes) + letterHeaders} }

// fitLetter judges the room for the letter of a message that has expired in d.
func (t *triage) fitLetter(c candidate, p pairing, d store.Durable) pairing {
	if p.why != "" {
		return p
	}
	if _, known := t.letterRooms[d.ID()]; !known {
		t.letterRooms[d.ID()] = t.letterRoomsOf(c, p.former, d)
	}
	p.letter, p.letterRooms = true, t.letterRooms[d.ID()]
	target := lettersInWords(p.present, t.virtual)
	if len(p.letterRooms) > 0 && !t.marks() {
		t.full[target] = true
		t.advise("expired messages of store %s wait, because %s", t.st.Name(), belowLevel(t.st.Name()))
	}
	crowds := t.full[target] || slices.ContainsFunc(p.letterRooms, func(r letterRoom) bool {
		sum := t.taken(r.target).plus(r.coming).plus(c.asLetter())
		full := !r.left.holds(sum)
		if full {
			t.crowded = withNames(t.crowded, r.name)
		}
		return full
	})
	if crowds {
		p.why, p.refuses, p.behind, t.full[target] = whyFull, false, target, true
	}
	return p
}

// letterRoomsOf returns the rooms that the letters of d need. A server does not know the routes of a virtual host. So a letter
// may reach any queue, unless the client has named the queues for d's former name.
func (t *triage) letterRoomsOf(c candidate, former string, d store.Durable) (rooms []letterRoom) {
	letters, ok := t.svc.Store(d.Rules().GetDeadLetter())
	if !ok {
		return nil
	}
	if !t.virtual {
		dying, links := dyingInto(t.svc, letters.ID()), cmp.Or(t.links.Letters[letters.Name()], &linkRooms{})
		for _, to := range letters.Discarding() {
			name, coming := inWords(to.Name(), false), dying.plus(links.Coming.of(to.Name()))
			rooms = append(rooms, letterRoom{left: leftIn(to.Room()), target: ofStore(name, letters.Name()), name: name, coming: coming})
		}
		return append(rooms, t.behindLetters(letters.Name())...)
	}
	n := d.Condemned().Len()
	coming := amount{n, n * c.asLetter().Bytes}
	if way, ok := t.svc.DurableByName(letters.ID(), realm.LettersDurable); ok && way.Pending().Len() > 0 {
		_, bytes := letters.Size()
		coming = coming.plus(amount{way.Pending().Len(), bytes + way.Pending().Len()*letterHeaders})
	}
	named, known := c.letters[former]
	for _, to := range t.st.Discarding() {
		if to.ID() != d.ID() && (!known || namesQueue(named, to)) {
			name := inWords(to.Name(), true)
			rooms = append(rooms, letterRoom{
				left: leftIn(to.Room()), target: ofStore(name, t.st.Name()), name: name,
				way: letters.ID(), after: uint64(letters.LastID()), coming: coming.plus(t.host().inTraysFor(to)),
			})
		}
	}
	return rooms
}

// behindLetters returns the rooms behind the links of a store of letters. A room with a doubt takes nothing.
func (t *triage) behindLetters(letters string) (rooms []letterRoom) {
	links := t.links.Letters[letters]
	if links == nil {
		return nil
	}
	onward := slices.Clone(links.Rooms)
	for _, low := range links.Low {
		if t.marks() {
			onward = append(onward, onwardRoom{Name: ofStore(wholeStore, low), Doubt: belowLevel(low)})
		}
	}
	for _, r := range onward {
		if r.Refuses && !t.marks() { // any room would demand an upgrade
			continue
		}
		if r.Values != nil { // a letter has a new origin
			r.Doubt = r.Name + " would take their dead letters for its newest values; remove it, or give them up with --without"
		}
		if r.Doubt != "" {
			r.Left = amount{}
			t.advise("expired messages of store %s wait, because %s", t.st.Name(), r.Doubt)
		}
		rooms = append(rooms, letterRoom{left: r.Left, target: r.Name, name: r.Name, coming: r.Coming})
	}
	return rooms
}
