package fault

import (
	"errors"
	"fmt"
	"strings"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/store"
)

// One text names at most so many ranges and ids, so that it fits into an error, and so that its commands take them.
const (
	mostLostRanges = 24
	mostLostIDs    = 1_000_000
)

// LostEntry returns the entry of which err says that no member has a whole copy.
func LostEntry(err error) (index uint64, ok bool) {
	if e, damaged := errors.AsType[*cluster.DamagedError](err); damaged && e.Waits == "" {
		return e.Index, true
	}
	return 0, false
}

// Lost is the error for a reader of messages of which no server has a whole copy. list is the result of
// [store.Machine.InEntries]. If it is empty, the messages were deleted meanwhile, and the error is temporary.
func Lost(list []store.Contents) *Fault {
	if len(list) == 0 {
		return Newf(perdurepb.Reason_REASON_OVERLOADED, "damaged messages were deleted while the server read them; try again")
	}
	return &Fault{Reason: perdurepb.Reason_REASON_CORRUPT, Text: LostText(list), Final: true}
}

// LostText names lost messages, and the commands that delete them. list is not empty.
func LostText(list []store.Contents) string {
	var what, commands []string
	ranges, ids, more := mostLostRanges, message.ID(mostLostIDs), ""
	for _, c := range list {
		var named []string
		for _, r := range c.Ranges {
			if ranges == 0 || ids == 0 {
				more = "; further ones are named after that"
				break
			}
			if r.Last-r.First >= ids {
				r.Last, more = r.First+ids-1, "; further ones are named after that"
			}
			ranges, ids = ranges-1, ids-(r.Last-r.First+1)
			named = append(named, rangeText(r))
		}
		if len(named) > 0 {
			what = append(what, fmt.Sprintf("%s of store %s", usertext.Count(c.Messages, "message"), c.Name))
			commands = append(commands, fmt.Sprintf("perdure store purge %s --ids %s", usertext.ShellQuote(c.Name), strings.Join(named, ",")))
		}
	}
	return fmt.Sprintf("no server has a whole copy of %s; to continue, delete what is lost: %s%s",
		strings.Join(what, " and "), strings.Join(commands, " && "), more)
}

func rangeText(r store.Range) string {
	if r.First == r.Last {
		return r.First.String()
	}
	return r.First.String() + "-" + r.Last.String()
}
