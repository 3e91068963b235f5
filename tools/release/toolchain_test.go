package main

import "testing"

func TestOldGoBuildsNoNumberedVersion(t *testing.T) {
	for _, c := range []struct {
		version, toolchain string
		refused            bool
	}{
		{"0.7.0", "go1.26.8\n", true},
		{"0.7.0-rc.1", "go1.26.11", true},
		{"1.0.0", "devel", true},
		{"0.7.0", "go1.26.12\n", false},
		{"0.7.0", "go1.27.0 X:jsonv2", false},
		{"0.0.1-rc.1", "go1.26.0", false},
		{"", "go1.26.0", false},
	} {
		if err := refuseGo(c.version, c.toolchain); (err != nil) != c.refused {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
