package main

import (
	"debug/buildinfo"
	"fmt"
	goversion "go/version"
	"strings"
)

// oldestGo is the first Go whose standard library has no known vulnerability that the program reaches.
const oldestGo = "go1.26.12"

// checkGo refuses a numbered release that an older Go would build. program is one that the caller has built, or "".
func (s *source) checkGo(program string) error {
	installed, err := s.output(goSettings, "go", "env", "GOVERSION")
	if err != nil {
		return err
	}
	if err := refuseGo(s.version, installed); err != nil || program == "" {
		return err
	}
	info, err := buildinfo.ReadFile(program)
	if err != nil {
		return err
	}
	return refuseGo(s.version, info.GoVersion)
}

// refuseGo returns an error if a Go is too old for a version of Perdure. The versions 0.0.x are for trials, so any Go builds them.
func refuseGo(version, toolchain string) error {
	toolchain, _, _ = strings.Cut(strings.TrimSpace(toolchain), " ") // experiments may follow
	if version == "" || strings.HasPrefix(version, "0.0.") || goversion.Compare(toolchain, oldestGo) >= 0 {
		return nil
	}
	return fmt.Errorf("%s has known vulnerabilities, so it may not build version %s; install %s or later, or set GOTOOLCHAIN=%[3]s", toolchain, version, oldestGo)
}
