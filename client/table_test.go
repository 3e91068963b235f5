package client

import (
	"errors"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	tablepb "github.com/perdure/perdure/api/table/v1"
)

func TestTableStrategies(t *testing.T) {
	// A letter is the server that must get the next query. After "-" a query ends there, and after "!"
	// it fails. "wait" lets failures expire.
	for strategy, steps := range map[TableStrategy]string{
		FirstServer: "a a !a b b wait a",
		RoundRobin:  "a b c a !b c a c wait a b",
		LeastLoaded: "a b c -b b a !c b wait c c",
	} {
		synctest.Test(t, func(t *testing.T) {
			r, err := NewRemoteTable("a:1, b:1,a:1,c:1", strategy)
			if err != nil {
				t.Fatal(err)
			}
			for i, step := range strings.Fields(steps) {
				switch step[0] {
				case 'w':
					time.Sleep(2 * tableAvoid)
				case '-':
					r.leave(step[1:]+":1", nil)
				case '!':
					r.leave(step[1:]+":1", io.EOF)
				default:
					if got := r.choose(nil); got != step+":1" {
						t.Fatalf("%s, step %d of %q: got %s", strategy, i, steps, got)
					}
				}
			}
		})
	}
}

// A table that is cut off from its store ends remote queries, so that they move.
func TestTableWithoutContact(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		table := new(Table)
		table.mu.changed = make(chan struct{})
		table.replace(newTableRows(&tablepb.Begin{Lineage: 1}), "store", "d")
		answered := false
		err := table.answer(t.Context(), &tablepb.QueryRequest{}, nil, func(f *tablepb.Frame) error { answered = f.End; return nil })
		if _, _, get := table.Get("a"); !answered || !errors.Is(err, ErrUnavailable) || !errors.Is(get, ErrUnavailable) {
			t.Errorf("answered: %t; query: %v; Get: %v", answered, err, get)
		}
		if table.apply(&tablepb.Frame{}); !table.Status().Current {
			t.Error("the table is not current after a contact")
		}
	})
}
