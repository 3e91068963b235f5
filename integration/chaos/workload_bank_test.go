package chaos

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/perdure/perdure/client"
)

// bank moves money between accounts under a lock, with fenced writes. The holder does not look whether it
// still has the lock. Every read has the sum 0, a stale one too. Empty accounts lie between the others, so
// that a range has several pages.
var bank = workload{
	name:   "bank",
	stores: []store{{name: "bank", keys: "durables: [{name: accounts, type: map}]"}},
	start: func(r *run) checks {
		r.sources("bank-teller", 3, transfer)
		r.sources("bank-reader", 1, func(l *life) error {
			m, err := l.c.Map(l.ctx, "bank", "accounts")
			for err == nil && l.every(150*time.Millisecond) {
				var opts []client.ReadOption
				if l.rng.IntN(2) == 0 {
					opts = append(opts, client.Stale(5*time.Second))
				}
				var entries []client.Entry
				switch l.rng.IntN(3) {
				case 0:
					entries, err = m.GetMany(l.ctx, accounts, opts...)
				case 1:
					entries, err = entriesOf(l.ctx, m, opts...)
					checkPage(r.violate, entries, "", 0)
				default:
					from := fmt.Sprintf("b%03d", l.rng.IntN(emptyAccounts/2))
					entries, err = entriesOf(l.ctx, m, append(opts, client.FromKey(from), client.MaxKeys(100))...)
					checkPage(r.violate, entries, from, 100)
					entries = nil // a part has no sum
				}
				if err == nil {
					l.step()
					checkSum(r.violate, entries)
				}
			}
			return err
		})
		return checks{audit: func(a *audit) {
			m, err := a.c.Map(a.ctx, "bank", "accounts")
			if a.err = cmp.Or(a.err, err); err == nil {
				entries, err := entriesOf(a.ctx, m)
				a.err = cmp.Or(a.err, err)
				checkSum(a.violate, entries)
			}
		}}
	},
}

var accounts = []string{"a", "b", "c", "d"}

// emptyAccounts is how many accounts from "b000" on never have money.
const emptyAccounts = 400

func transfer(l *life) error {
	m, err := l.c.Map(l.ctx, "bank", "accounts")
	if err == nil {
		empty := map[string][]byte{}
		for i := range emptyAccounts {
			empty[fmt.Sprintf("b%03d", i)] = nil
		}
		err = m.PutMany(l.ctx, empty)
	}
	for err == nil && l.every(100*time.Millisecond) {
		var lock *client.Lock
		if lock, err = l.c.Lock(l.ctx, "bank", "bank"); err != nil {
			break
		}
		for i := 0; i < 3 && err == nil; i++ {
			var two []client.Entry
			if two, err = m.GetMany(l.ctx, shuffled(l.rng, accounts)[:2]); err != nil || !l.every(40*time.Millisecond) {
				break
			}
			amount := 1 + l.rng.IntN(100)
			next := map[string][]byte{two[0].Key: fmt.Append(nil, balance(two[0])-amount), two[1].Key: fmt.Append(nil, balance(two[1])+amount)}
			if l.breaks(sumIsZero) {
				delete(next, two[0].Key)
			}
			if err = putAll(l, m.Fenced(lock.Fence()), next); err == nil {
				l.step()
			}
		}
		_ = lock.Return(l.ctx) // a lock that is not returned ends with its lease
		err = except(err, client.ErrFenced)
	}
	return err
}

// putAll sets all values or none, with PutMany or with a transaction.
func putAll(l *life, m *client.Map, values map[string][]byte) error {
	if l.rng.IntN(2) == 0 {
		return m.PutMany(l.ctx, values)
	}
	tx := l.c.Tx()
	for key, value := range values {
		tx.Put(m, key, value)
	}
	_, err := tx.Commit(l.ctx)
	return err
}

func balance(e client.Entry) int {
	n, _ := strconv.Atoi(string(e.Value)) // an account without a value has 0
	return n
}

func checkSum(violate func(invariant, string, ...any), entries []client.Entry) {
	sum, text := 0, ""
	for _, e := range entries {
		if sum += balance(e); balance(e) != 0 {
			text += fmt.Sprintf(" %s=%d (%v)", e.Key, balance(e), e.Revision)
		}
	}
	if sum != 0 {
		violate(sumIsZero, "the accounts are%s", text)
	}
}

// checkPage checks that a range has its keys in order, and all of the empty accounts that it asked for, or none.
// from is "" or an empty account.
func checkPage(violate func(invariant, string, ...any), entries []client.Entry, from string, limit int) {
	var empty []string
	for i, e := range entries {
		if e.Key < from || i > 0 && e.Key <= entries[i-1].Key {
			violate(sumIsZero, "the range from %q has %s as key %d", from, e.Key, i)
		}
		if len(e.Key) > 1 {
			empty = append(empty, e.Key)
		}
	}
	if len(empty) > 0 && (len(empty) != cmp.Or(limit, emptyAccounts) || empty[0] != cmp.Or(from, "b000")) {
		violate(sumIsZero, "the range from %q with the limit %d has %d empty accounts from %s on", from, limit, len(empty), empty[0])
	}
}

func entriesOf(ctx context.Context, m *client.Map, opts ...client.ReadOption) (list []client.Entry, err error) {
	for e, err := range m.Range(ctx, "", opts...) {
		if errors.Is(err, client.ErrCompacted) { // its server has failed half-way
			return entriesOf(ctx, m, append(opts, client.Buffered())...)
		}
		if err != nil {
			return nil, err
		}
		list = append(list, e)
	}
	return list, nil
}
