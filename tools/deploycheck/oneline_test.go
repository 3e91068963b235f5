//go:build deploy && linux

package deploycheck

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"
)

const (
	firstPassword = "correct-horse-7"
	containerPage = "docs/operate/container.md"
)

// manualLine returns the manual's docker run, on one line.
func manualLine(t *testing.T) string {
	line := regexp.MustCompile(`(?m)^(\$ )?docker run .*`).FindString(strings.ReplaceAll(read(t, root, containerPage), "\\\n", ""))
	if line == "" {
		t.Fatal(containerPage + " has no docker run")
	}
	return line
}

// TestOneLine is not parallel: it takes the real ports on loopback, and logs a time.
func TestOneLine(t *testing.T) {
	m := releasedImage(t)
	needPika(t)
	line := manualLine(t)
	contains(t, line, ":"+m.volumes[0]+" ")
	n := newNetwork(t, 20)
	c := &runcContainer{container: n.container(t, m, "broker")}
	advice := failsWith(t, c.runcCommand(t, m.cmd...), "docker run ")

	c.env = map[string]string{}
	for _, variable := range regexp.MustCompile(` -e (\w+)=(\S+)`).FindAllStringSubmatch(line, -1) {
		c.env[variable[1]] = strings.ReplaceAll(variable[2], `"$PASSWORD"`, firstPassword)
		contains(t, advice, variable[1])
	}
	if len(c.env) != 3 {
		t.Errorf("the line must have three variables: %v", c.env)
	}
	begin := func() {
		began := time.Now()
		c.start(t, m.cmd...)
		await(t, func() error {
			_, err := get("http://" + c.address + ":7402/readyz")
			return err
		})
		t.Logf("ready after %v", time.Since(began).Round(time.Millisecond))
	}
	begin()
	user := c.env["PERDURE_SETUP_USER"]
	login := user + ":" + firstPassword + "@"
	output(t, n.pika("put", "amqp://"+login+"broker", "kept")) // at once, because ready must mean usable
	c.isConfined(t)
	check(t, c.exec(m.health...))

	t.Run("published ports", func(t *testing.T) {
		for _, port := range regexp.MustCompile(` -p (\S+):(\d+)`).FindAllStringSubmatch(line, -1) {
			contains(t, port[1], "127.0.0.1:")
			forward(t, port[1], c.address+":"+port[2])
		}
		runReadmePython(t, user)
		failsWith(t, n.pika("put", "amqp://"+user+":wrong-password@127.0.0.1", "refused"), "ACCESS_REFUSED")
		failsWith(t, n.pika("put", "amqp://guest:guest@127.0.0.1", "refused"), "ACCESS_REFUSED")
		publish := func(password string) *exec.Cmd {
			return exec.Command("env", "PERDURE_CLIENT_PASSWORD="+password, m.program(), "pub", "default", "hello", "--user", user, "--timeout", patience.String())
		}
		output(t, publish(firstPassword))
		doctorIsContent(t, exec.Command("env", "PERDURE_CLIENT_PASSWORD="+firstPassword, m.program(), "doctor", "-o", "json", "--user", user))
		failsWith(t, publish("wrong-password"), "UNAUTHENTICATED")
	})
	t.Run("any host name", func(t *testing.T) {
		needPrograms(t, "curl")
		for _, route := range []string{"7402/api/v1/status", "7403/v1/endpoints/default/messages", "15672/api/queues"} {
			curl := func(login string) *exec.Cmd {
				return n.outside("curl", "-fsS", "--noproxy", "*", "http://"+login+"broker:"+route)
			}
			output(t, curl(login))
			failsWith(t, curl(user+":wrong-password@"), "401")
			failsWith(t, curl(""), "401")
		}
	})
	t.Run("console", func(t *testing.T) {
		needPrograms(t, "node", "chromium")
		if _, err := os.Stat(filepath.Join(root, "integration/console/node_modules")); err != nil {
			notRun(t, "the browser's driver is missing; run integration/console/run tools")
		}
		output(t, n.outside("node", filepath.Join(root, "integration/console/visit.js"), "http://broker:7402", user, firstPassword))
	})

	// A new container has the volume, but another address and host name. Its variables do not change the password.
	c.stop(t, patience)
	c.name = "successor"
	c.connect(t, c.name)
	c.env["PERDURE_SETUP_PASSWORD"] = "another-password"
	begin()
	failsWith(t, n.pika("get", "amqp://"+user+":another-password@successor"), "ACCESS_REFUSED")
	contains(t, output(t, n.pika("get", "amqp://"+login+"successor")), "kept")
}

// runReadmePython runs the program of the package's README with a login, until it prints its message.
func runReadmePython(t *testing.T, user string) {
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	python := func(password string) *exec.Cmd {
		program := strings.Replace(firstBlock(t, "clients/python/README.md", "python"), `7403")`, fmt.Sprintf(`7403", user=%q, password=%q)`, user, password), 1)
		cmd := exec.CommandContext(ctx, debianPython, "-B", "-u", "-c", program)
		cmd.Env = []string{"PYTHONPATH=" + filepath.Join(root, "clients/python/src")}
		return cmd
	}
	failsWith(t, python("wrong-password"), "UNAUTHENTICATED")
	cmd := python(firstPassword)
	cmd.Stderr = t.Output()
	out, err := cmd.StdoutPipe()
	check(t, err)
	check(t, cmd.Start())
	line, err := bufio.NewReader(out).ReadString('\n')
	cancel()
	_ = cmd.Wait() // reports the signal
	check(t, err)
	contains(t, line, "one pizza")
}
