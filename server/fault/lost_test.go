package fault

import (
	"fmt"
	"strings"
	"testing"

	"github.com/perdure/perdure/cluster/raftlog"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/store"
)

func TestOnlyLostMessagesAreFinal(t *testing.T) {
	for err, final := range map[error]bool{
		&raftlog.DamagedError{Index: 7}:                      true,
		&raftlog.DamagedError{Index: 7, Waits: "s3 is away"}: false,
		&raftlog.CorruptError{What: "a page"}:                false,
		Lost(nil):                                            false,
		Lost([]store.Contents{{Ranges: []store.Range{{First: 1, Last: 1}}}}): true,
	} {
		if f := Of(fmt.Errorf("somewhere: %w", err)); f.Proto().GetRetryable() == final {
			t.Errorf("%v gives %v", err, f.Proto())
		}
	}
}

func TestLostText(t *testing.T) {
	var scattered []store.Range
	for id := message.ID(1); id < 5000; id += 2 {
		scattered = append(scattered, store.Range{First: id, Last: id})
	}
	for want, list := range map[string][]store.Contents{
		"of 4 messages of store a and 1 message of store b c; to continue, delete what is lost: perdure store purge a --ids 2-4,9 && perdure store purge 'b c' --ids 7": {
			{Name: "a", Messages: 4, Ranges: []store.Range{{First: 2, Last: 4}, {First: 9, Last: 9}}}, {Name: "b c", Messages: 1, Ranges: []store.Range{{First: 7, Last: 7}}},
		},
		",45,47; further ones are named after that":          {{Name: "a", Messages: 2500, Ranges: scattered}},
		"--ids 1-1000000; further ones are named after that": {{Name: "a", Messages: 2e6, Ranges: []store.Range{{First: 1, Last: 2e6}}}},
	} {
		if got := LostText(list); !strings.HasSuffix(got, want) {
			t.Errorf("got %q, want the end %q", got, want)
		}
	}
}
