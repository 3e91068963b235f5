package server

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
)

func inImage(t *testing.T, variables string) (Config, error) {
	environ := []string{"PERDURE_CONFIG=../deploy/container/server.yaml", "PERDURE_DATA=" + t.TempDir()}
	for _, v := range strings.Fields(variables) {
		environ = append(environ, variablePrefix+v)
	}
	return load(t, "", environ)
}

func TestImageStandsAloneOnlyWithoutAName(t *testing.T) {
	for variables, want := range map[string]string{
		"":                              "needs a first user",
		"INSECURE=true":                 "needs a first user",
		"NAME=s1 SETUP_OPEN=true":       "no core servers",
		"SETUP_USER=a SETUP_PASSWORD=b": "PERDURE_PLAIN_LOGINS",
		"SETUP_USER=a SETUP_PASSWORD=b PLAIN_LOGINS=192.0.2.0/24": "[127.0.0.1:7401 0.0.0.0:7402 0.0.0.0:5672 false]",
		"SETUP_OPEN=true": "[127.0.0.1:7401 0.0.0.0:7402 0.0.0.0:5672 true]",
		"SETUP_OPEN=true LISTEN_OPS=127.0.0.1:7402 OPEN_ADMIN_API=false": "[127.0.0.1:7401 127.0.0.1:7402 0.0.0.0:5672 false]",
		"NAME=s1 CORE=s1=s1:7401 INSECURE=true":                          "[0.0.0.0:7401 127.0.0.1:7402  false]",
		"NAME=s1 CORE=s1=s1:7401":                                        "there is no TLS",
	} {
		c, err := inImage(t, variables)
		got := fmt.Sprint([]any{c.ListenPeer, c.ListenOps, c.ListenAMQP, c.OpenAdminAPI})
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, want) {
			t.Errorf("%q: got %s, want %s", variables, got, want)
		}
	}
}

func TestImagePrintsTheLineOfTheManual(t *testing.T) {
	if text, err := os.ReadFile("../docs/operate/container.md"); err != nil || !strings.Contains(string(text), containerLine) {
		t.Errorf("the page lacks the line (%v):\n%s", err, containerLine)
	}
}

func TestImageAcceptsTheDocumentedVariables(t *testing.T) {
	text, err := os.ReadFile("../docs/develop/testing.md")
	if err != nil {
		t.Fatal(err)
	}
	examples, variable := 0, regexp.MustCompile(`PERDURE_(\w+)(?:: |", ")([^"\s]+)`)
	for block := range strings.SplitSeq(string(text), "```") {
		variables := ""
		for _, m := range variable.FindAllStringSubmatch(block, -1) {
			variables += " " + m[1] + "=" + m[2]
		}
		if variables == "" {
			continue
		}
		examples++
		if _, err := inImage(t, variables); err != nil {
			t.Errorf("%s: %v", variables, err)
		}
	}
	if examples != 2 {
		t.Errorf("the page has %d examples", examples)
	}
}

func TestFirstPasswordKeepsItsSpacesAndStaysOutOfErrors(t *testing.T) {
	c, err := load(t, "setup_user: admin", []string{"PERDURE_SETUP_PASSWORD= two words \r\n"}, enough...)
	if err != nil || c.SetupPassword != " two words " {
		t.Errorf("got %q, %v", c.SetupPassword, err)
	}
	for _, file := range []string{"setup_user: admin\nsetup_password: 8765432187654321", "setup_user: admin:8765432187654321"} {
		if _, err := load(t, file, nil, enough...); err == nil || strings.Contains(err.Error(), "8765432187654321") {
			t.Errorf("%q: got %v", file, err)
		}
	}
}

func TestStandaloneServerKeepsTheAddressesOfItsFile(t *testing.T) {
	const file = "standalone: true\nsetup_open: true\nlisten_client: 127.0.0.1:7400\nlisten_ops: 127.0.0.1:7402"
	c, err := load(t, file, nil, "--data", t.TempDir())
	if err != nil || c.ListenClient != "127.0.0.1:7400" || c.ListenOps != "127.0.0.1:7402" {
		t.Errorf("got %s and %s, %v", c.ListenClient, c.ListenOps, err)
	}
}

func TestLoadWarnsOfThePasswordsOfTheSetup(t *testing.T) {
	c := Config{Data: t.TempDir(), SetupUser: "admin", Load: true}
	if got := fmt.Sprint(c.setupWarnings()); !strings.Contains(got, "restores no passwords") {
		t.Errorf("got %s", got)
	}
}
