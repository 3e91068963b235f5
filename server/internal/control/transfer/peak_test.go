package transfer

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
)

func TestRoomForPeak(t *testing.T) {
	peak := loadPeak{State: 100, Commit: 20}
	for name, c := range map[string]struct {
		room   peakRoom
		advice string
	}{
		"fits":                {peakRoom{staged: 100, free: 20}, ""},
		"small":               {peakRoom{staged: 100, free: 19}, "more memory"},
		"behind":              {peakRoom{staged: 60, free: 59}, "more memory"},
		"full disk":           {peakRoom{staged: 100, free: 119, buffers: true}, "its disk"},
		"full disk, and fits": {peakRoom{staged: 100, free: 120, buffers: true}, ""},
	} {
		got := c.room.refusal(peak)
		if (got == "") != (c.advice == "") || !strings.HasSuffix(got, c.advice) {
			t.Errorf("%s: the refusal is %q, want the advice %q", name, got, c.advice)
		}
	}
}

func TestOnlyALastingRefusalCounts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for answers, want := range map[string]string{"full,full,": "", "full,full,full,full,still": "still", strings.Repeat("silent,", peakRepeats): "first"} {
			got := lasting(t.Context(), "first", func() (why string, err error) {
				why, answers, _ = strings.Cut(answers, ",")
				if why == "silent" {
					return "", errors.New("no answer")
				}
				return why, nil
			})
			if got != want {
				t.Errorf("the refusal is %q, want %q", got, want)
			}
		}
	})
}
