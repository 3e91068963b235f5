//go:build deploy && linux

package deploycheck

import (
	"crypto/x509"
	"encoding/json"
	"flag"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	oci "github.com/opencontainers/image-spec/specs-go/v1"
)

var (
	dist       = flag.String("dist", "", "the results of make release for this machine")
	debianRoot = flag.String("debian", "", "a root that debootstrap has made; the tests do not change it")
)

// needDist returns the version of the release under test.
func needDist(t *testing.T) string {
	t.Helper()
	if *dist == "" {
		notRun(t, "it installs a release; make release-check runs it")
	}
	needIsolation(t)
	name := filepath.Base(only(t, *dist, "perdure-*-linux-"+runtime.GOARCH+".tar.gz"))
	return strings.TrimSuffix(strings.TrimPrefix(name, "perdure-"), "-linux-"+runtime.GOARCH+".tar.gz")
}

// only returns the one file that matches a pattern.
func only(t *testing.T, pattern ...string) string {
	t.Helper()
	names, err := filepath.Glob(filepath.Join(pattern...))
	if err != nil || len(names) != 1 {
		t.Fatalf("%s matches %q: %v", filepath.Join(pattern...), names, err)
	}
	return names[0]
}

// installCommands returns the commands in a row of the table in docs/start/install.md, for root and for this machine.
func installCommands(t *testing.T, row string) (commands []string) {
	t.Helper()
	_, text, _ := strings.Cut(read(t, root, "docs/start/install.md"), "\n| "+row+" |")
	text, _, _ = strings.Cut(text, "\n")
	for _, m := range regexp.MustCompile("`([^`]+)`").FindAllStringSubmatch(text, -1) {
		commands = append(commands, strings.NewReplacer("sudo ", "", "amd64", runtime.GOARCH, "/path/to/checkout/dist", *dist).Replace(m[1]))
	}
	if commands == nil {
		t.Fatalf("docs/start/install.md has no row %q with a command", row)
	}
	return commands
}

// mount mounts a file system until the test ends. Only the tests see it.
func mount(t *testing.T, at string, args ...string) {
	t.Helper()
	check(t, os.MkdirAll(at, 0o755))
	run(t, "mount", append(args, at)...)
	t.Cleanup(func() { check(t, syscall.Unmount(at, syscall.MNT_DETACH)) })
}

// overlay shows the directory lower at another path, or at its own. Changes stay in memory.
func overlay(t *testing.T, lower, at string) {
	t.Helper()
	dir := t.TempDir()
	mount(t, dir, "-t", "tmpfs", "tmpfs")
	check(t, os.Mkdir(dir+"/upper", 0o755))
	check(t, os.Mkdir(dir+"/work", 0o755))
	mount(t, at, "-t", "overlay", "-o", fmt.Sprintf("lowerdir=%s,upperdir=%s/upper,workdir=%[2]s/work", lower, dir), "overlay")
}

func hasLicence(t *testing.T, path ...string) {
	t.Helper()
	if read(t, path...) != read(t, root, "LICENSE") {
		t.Errorf("%s is not the licence", filepath.Join(path...))
	}
}

// demo runs perdure demo, which fails if it loses a message. An engine lets a container write to /tmp.
func (c *container) demo(t *testing.T) {
	t.Helper()
	c.mounts["/tmp"] = t.TempDir()
	mount(t, c.mounts["/tmp"], "-t", "tmpfs", "tmpfs")
	t.Log(output(t, c.command(t, "perdure", "demo")))
}

func TestDistDebianPackage(t *testing.T) {
	version := needDist(t)
	m := &image{root: t.TempDir(), user: "perdure:perdure", env: map[string]string{"PATH": "/usr/sbin:/usr/bin"}, entrypoint: []string{"perdure"}}
	overlay(t, *debianRoot, m.root)
	mount(t, m.root+"/dist", "--bind", "-o", "ro", *dist)
	sh := func(script string) string {
		t.Helper()
		return run(t, "chroot", m.root, "env", "-i", "PATH="+m.env["PATH"], "DEBIAN_FRONTEND=noninteractive", "sh", "-ec", script)
	}
	sh("if command -v go; then exit 1; fi")
	write(t, m.root+"/etc/apt/apt.conf.d/offline", `APT::Install-Recommends "false"; APT::Get::Assume-Yes "true";`, 0o644)
	sh(installCommands(t, "Debian package")[0])
	contains(t, sh("dpkg-query -W -f '${Status} ${Version}+' perdure"), "install ok installed "+strings.Replace(version, "-", "~", 1)+"+")
	contains(t, sh("zcat /usr/share/doc/perdure/changelog.gz"), sh("dpkg-query -W -f 'perdure (${Version})' perdure"))
	if changed := sh("dpkg --verify perdure"); changed != "" {
		t.Errorf("dpkg --verify: %s", changed)
	}
	contains(t, sh("perdure version"), "perdure "+version+" ")
	contains(t, sh("zcat /usr/share/man/man1/perdure-server.1.gz"), ".TH")
	hasLicence(t, m.root, "usr/share/doc/perdure/LICENSE")
	sh("test ! -e /etc/perdure") // scp -r would put the files of perdure tls init one level too deep
	c := newNetwork(t, 5).container(t, m, "perdure.service")
	c.demo(t)

	// The steps of the manual, with the command of the installed unit.
	unit := read(t, m.root, "usr/lib/systemd/system/perdure.service")
	_, command, _ := strings.Cut(unit, "\nExecStart=")
	command, _, _ = strings.Cut(command, "\n")
	sh("install -D -m 644 /usr/share/perdure/server.yaml /etc/perdure/server.yaml; install -d -o perdure -g perdure /var/lib/perdure")
	run(t, "systemctl", "--root", m.root, "enable", "perdure")
	const link = "/etc/systemd/system/multi-user.target.wants/perdure.service"
	sh("test -e " + link)
	data := t.TempDir() // the container's root is read-only, and so is a directory in it
	mount(t, data, "--bind", m.root+"/var/lib/perdure")
	c.mounts["/var/lib/perdure"] = data
	c.process = start(t, c.name, c.command(t, strings.Fields(command)...))
	c.client(t)("probe", "--config", "/etc/perdure/server.yaml", "--wait")
	c.stop(t, patience)

	// A stand-in for systemd records what the package asks of it.
	write(t, m.root+"/usr/bin/systemctl", "#!/bin/sh\necho \"$@\" >>/calls\n", 0o755)
	check(t, os.MkdirAll(m.root+"/run/systemd/system", 0o755))
	for _, step := range [][2]string{{"dpkg -i /dist/*.deb", "daemon-reload\n"}, {"dpkg --purge perdure", "stop perdure.service\ndaemon-reload\n"}} {
		sh(": >/calls; " + step[0])
		if calls := read(t, m.root, "calls"); calls != step[1] {
			t.Errorf("%s called systemctl with %q, not %q", step[0], calls, step[1])
		}
	}
	sh("test ! -e /usr/bin/perdure; test ! -L " + link + `; test -s /etc/perdure/server.yaml; test -n "$(ls /var/lib/perdure)"; id perdure`)
}

// imageFile is the configuration of an image, with the health check that Docker adds.
type imageFile struct {
	oci.Platform
	Config struct {
		oci.ImageConfig
		Healthcheck struct {
			Test                           []string
			Interval, Timeout, StartPeriod time.Duration
		}
	}
}

// skopeo and umoci read the archive, with the libraries of Podman and of the OCI. They check the digests.
func TestDistImage(t *testing.T) {
	version := needDist(t)
	load := strings.Fields(installCommands(t, "container image")[0])
	archive := only(t, *dist, strings.TrimPrefix(load[len(load)-1], "dist/"))
	text := run(t, "skopeo", "inspect", "--config", "--raw", "oci-archive:"+archive)
	if docker := run(t, "skopeo", "inspect", "--config", "--raw", "docker-archive:"+archive+":perdure:"+version); docker != text {
		t.Errorf("Docker's manifest leads to %s, and OCI's to %s", docker, text)
	}
	var file imageFile
	check(t, json.Unmarshal([]byte(text), &file))
	config := file.Config
	if file.OS != "linux" || file.Architecture != runtime.GOARCH || config.Labels[oci.AnnotationVersion] != version || len(config.Healthcheck.Test) == 0 {
		t.Fatalf("the configuration is %s", text)
	}
	layout := t.TempDir()
	m := &image{
		root: filepath.Join(t.TempDir(), "root"), user: config.User, env: map[string]string{}, volumes: slices.Sorted(maps.Keys(config.Volumes)),
		entrypoint: config.Entrypoint, cmd: config.Cmd, health: config.Healthcheck.Test[1:],
	}
	for _, variable := range config.Env {
		name, value, _ := strings.Cut(variable, "=")
		m.env[name] = value
	}
	run(t, "tar", "-C", layout, "-xf", archive)
	run(t, "umoci", "raw", "unpack", "--image", layout+":"+version, m.root)
	hasLicence(t, m.root, "usr/local/share/doc/perdure/LICENSE")
	if !x509.NewCertPool().AppendCertsFromPEM([]byte(read(t, m.root, caFile))) {
		t.Error("the image has no CA certificates")
	}
	followsContainerfile(t, m, file)

	c := newNetwork(t, 6).container(t, m, "s1")
	contains(t, output(t, c.command(t, "perdure", "version")), "perdure "+version+" ")
	c.demo(t)
	c.env = map[string]string{
		"PERDURE_NAME": "s1", "PERDURE_CORE": "s1=127.0.0.1:7401", "PERDURE_INSECURE": "true",
		"PERDURE_ADVERTISE_CLIENT": "127.0.0.1:7400", "PERDURE_ADVERTISE_PEER": "127.0.0.1:7401",
	}
	c.start(t, m.cmd...)
	c.awaitHealth(t, m.health)
	c.stop(t, patience)
}

const caFile = "etc/ssl/certs/ca-certificates.crt"

// followsContainerfile checks that the released image has the settings and the files of the one that users build.
func followsContainerfile(t *testing.T, m *image, file imageFile) {
	want := buildImage(t)
	settings := func(m *image) string { return fmt.Sprint(m.user, m.env, m.volumes, m.entrypoint, m.cmd, m.health) }
	if settings(m) != settings(want) {
		t.Errorf("the image has %s, and the Containerfile %s", settings(m), settings(want))
	}
	text, health := read(t, root, "deploy/container/Containerfile"), file.Config.Healthcheck
	exposed := map[string]struct{}{}
	for _, port := range strings.Fields(regexp.MustCompile(`\nEXPOSE .*`).FindString(text))[1:] {
		exposed[port+"/tcp"] = struct{}{}
	}
	if !maps.Equal(exposed, file.Config.ExposedPorts) {
		t.Errorf("the image has the ports %v, and the Containerfile %v", file.Config.ExposedPorts, exposed)
	}
	contains(t, text, fmt.Sprintf("\nHEALTHCHECK --interval=%v --timeout=%v --start-period=%vm CMD ", health.Interval, health.Timeout, health.StartPeriod.Minutes()))
	for _, label := range regexp.MustCompile(`(org\.opencontainers\.\S+)=(\S+)`).FindAllStringSubmatch(text, -1) {
		if got := file.Config.Labels[label[1]]; got != label[2] {
			t.Errorf("the label %s is %q, not %q", label[1], got, label[2])
		}
	}
	check(t, fs.WalkDir(os.DirFS(want.root), ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		describe := func(m *image) string {
			text := run(t, "stat", "-c", "%A %u:%g", filepath.Join(m.root, name))
			if !d.IsDir() && name != caFile && name != "usr/local/bin/perdure" {
				text += read(t, m.root, name)
			}
			return text
		}
		if a, b := describe(m), describe(want); a != b {
			t.Errorf("/%s is %q, and with the Containerfile %q", name, a, b)
		}
		return nil
	}))
}

// shell runs commands of the manual in a directory.
func shell(t *testing.T, dir string, env []string, commands ...string) string {
	t.Helper()
	cmd := exec.Command("sh", "-ec", strings.Join(commands, "\n"))
	cmd.Dir, cmd.Env = dir, append(os.Environ(), env...)
	return output(t, cmd)
}
