package recovery

import (
	"slices"
	"strings"
	"testing"

	"github.com/perdure/perdure/internal/amqp/deadletter"
	"github.com/perdure/perdure/internal/amqp/queuename"
	"github.com/perdure/perdure/store"
	"github.com/perdure/perdure/store/statefile"
)

func TestMissingTargetsOfAnOldLeader(t *testing.T) {
	gone, present := queuename.Durable("amq.gen-1", oldID), queuename.Durable("amq.gen-2", oldID)
	buffer, outlet := deadletter.DelayedName, statefile.OutletPrefix+"hq"
	a := dryRunResponse{Missing: []string{"a link to hq", "durable " + buffer, "durable " + gone, "durable mail", "retention"}}
	for _, targets := range [][]string{{gone}, {gone, present}, {buffer}, {outlet, "mail"}, nil} {
		a.Lost = append(a.Lost, store.LostMessage{Durables: targets})
	}
	var x export
	var got [][]string
	for _, l := range x.filterForOldLeader("amqp", true, &a) {
		got = append(got, l.Durables)
	}
	if want := [][]string{{present}, {buffer}, {outlet, "mail"}, nil}; !slices.EqualFunc(got, want, slices.Equal) {
		t.Errorf("the messages have the targets %q, want %q", got, want)
	}
	want := []string{"temporary queues", "lacks a link to hq,", "lacks durable mail,", "lacks retention,"}
	if !slices.EqualFunc(x.notes, want, strings.Contains) {
		t.Errorf("the notes are %q, want %q", x.notes, want)
	}
}
