package amqp

import (
	"regexp"
	"testing"
)

func TestVersionIsThreeNumbers(t *testing.T) {
	if got, _ := new(gateway).properties().Get("version").Text(); !regexp.MustCompile(`^\d+\.\d+\.\d+$`).MatchString(got) {
		t.Errorf("the version is %q", got)
	}
}
