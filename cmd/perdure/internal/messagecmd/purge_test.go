package messagecmd

import (
	"fmt"
	"strings"
	"testing"

	"github.com/perdure/perdure/client/admin"
)

func TestParseSelection(t *testing.T) {
	for _, c := range [][2]string{
		{"17,20-22", "[17 20 21 22] 0"},
		{" 2:1 - 2:2 , 5", "[2:1 2:2 5] 0"},
		{"3@00000000000000ff,4", "[3 4] ff"},
		{"18446744073709551615", "[65535:281474976710655] 0"},
		{"", "is not an id"}, {"1,", "is not an id"}, {"0", "is not an id"}, {"5-", "is not an id"}, {"-5", "is not an id"}, {"5-4", "is not an id"},
		{"3@0000000000000000", "is not an id"},
		{"3@00000000000000ff,4@00000000000000fe", "another lineage"},
		{"1-10001", "more than 10000"}, {"1-10000,10002", "more than 10000"}, {"1-1:1", "more than 10000"}, {"1-18446744073709551615", "more than 10000"},
	} {
		which, err := parseSelection(c[:1], admin.MaxPurged)
		got := fmt.Sprintf("%v %x", which.IDs, which.Lineage)
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, c[1]) {
			t.Errorf("%q gives %.100s, want %s", c[0], got, c[1])
		}
	}
	if which, err := parseSelection([]string{"1-9999", "20000"}, admin.MaxPurged); err != nil || len(which.IDs) != admin.MaxPurged {
		t.Errorf("%d ids: %v", len(which.IDs), err)
	}
}
