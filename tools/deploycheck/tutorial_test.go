//go:build deploy && linux

package deploycheck

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// These tests install as the manual says, and run the first step of the tutorial outside the checkout.
// They run one after the other, in the network namespace of the tests, so they can use the default ports.

// dev runs perdure dev until the test ends. It returns the variables with which other commands find it.
func dev(t *testing.T, program string) []string {
	t.Helper()
	// The data of perdure dev are in the cache directory, and a user's context would name other servers.
	home := t.TempDir()
	env := []string{"XDG_CACHE_HOME=" + home, "XDG_CONFIG_HOME=" + home}
	command := func(args ...string) *exec.Cmd {
		cmd := exec.Command(program, args...)
		cmd.Env = append(os.Environ(), env...)
		return cmd
	}
	p := start(t, "perdure dev", command("dev"))
	t.Cleanup(func() { p.stop(t, patience) })
	await(t, func() error {
		_, err := try(command("browse", "default"))
		return err
	})
	return env
}

func bakes(t *testing.T, printed string) {
	t.Helper()
	contains(t, printed, "\nbaked funghi, margherita, tonno\n")
}

// project returns a new directory with files of examples/tutorial.
func project(t *testing.T, names ...string) string {
	dir := t.TempDir()
	for _, name := range names {
		write(t, filepath.Join(dir, filepath.Base(name)), read(t, root, "examples/tutorial", name), 0o644)
	}
	return dir
}

// gitURL returns the URL of a repository that has the commit of the checkout as its main branch, and no tag.
func gitURL(t *testing.T) string {
	dir := filepath.Join(t.TempDir(), "perdure.git")
	run(t, "sh", "-ec", `git clone -q --bare --shared --no-tags "$0" "$1"
		git -C "$1" update-ref refs/heads/main "$(git -C "$0" rev-parse HEAD)"; git -C "$1" symbolic-ref HEAD refs/heads/main`, root, dir)
	return "file://" + dir
}

// installArchive returns the directory of the program.
func installArchive(t *testing.T) string {
	prefix := t.TempDir()
	shell(t, prefix, nil, strings.NewReplacer("/usr/local", prefix, " dist/", " "+*dist+"/").Replace(installCommands(t, "archive")[0]))
	hasLicence(t, prefix, "share/doc/perdure/LICENSE")
	return prefix + "/bin"
}

// The program of the README must work with the files of the archive alone.
func TestDistReadmeProgram(t *testing.T) {
	needDist(t)
	bin, dir := installArchive(t), t.TempDir()
	dev(t, bin+"/perdure")
	write(t, dir+"/main.go", firstBlock(t, "README.md", "go"), 0o644)
	contains(t, shell(t, bin+"/../share/doc/perdure", []string{"GOWORK=off"}, "go run "+dir+"/main.go"), "one pizza")
}

func TestDistClients(t *testing.T) {
	version := needDist(t)
	bin := installArchive(t)
	dev(t, bin+"/perdure")

	t.Run("Go in the archive", func(t *testing.T) {
		bakes(t, shell(t, bin+"/../share/doc/perdure/examples/tutorial/go", []string{"GOWORK=off"}, "go run ./workqueue"))
	})
	t.Run("wheel", func(t *testing.T) {
		installed := installPython(t, installCommands(t, "Python package")[0])
		if want := strings.NewReplacer("-dev", ".dev0", "-alpha.", "a", "-beta.", "b", "-rc.", "rc").Replace(version); installed != want {
			t.Errorf("the wheel has the version %s, not %s", installed, want)
		}
	})
	t.Run("pip from Git", func(t *testing.T) {
		installPython(t, strings.Replace(installCommands(t, "Python package, from Git")[0], "URL", gitURL(t), 1))
	})
	t.Run("npm", func(t *testing.T) {
		dir := project(t, "typescript/work-queue.ts", "typescript/tsconfig.json")
		write(t, dir+"/package.json", `{"type": "module"}`, 0o644)
		shell(t, dir, []string{"npm_config_offline=true"}, installCommands(t, "TypeScript package")...)
		contains(t, read(t, dir, "node_modules/perdure/package.json"), `"version": "`+version+`"`)
		hasLicence(t, dir, "node_modules/perdure/LICENSE")
		// integration/clients/run provides the compiler and the types of Node.js.
		bakes(t, shell(t, dir, nil, `ln -s "$NODE_PATH/@types" node_modules`, `"$NODE_PATH/.bin/tsc"`, "NODE_PATH= node work-queue.js"))
	})
}

// installPython runs a command of pip for an empty environment, and then the tutorial. It returns the installed version.
func installPython(t *testing.T, command string) string {
	dir := project(t, "python/work_queue.py")
	// Without the network, pip cannot fetch the build backend. Only the installation sees this copy.
	backend := t.TempDir()
	check(t, os.Symlink(strings.TrimSpace(run(t, "python3", "-c", "import flit_core; print(flit_core.__path__[0])")), backend+"/flit_core"))
	run(t, "python3", "-m", "venv", "--without-pip", dir+"/venv")
	// For pip, the value false of PIP_NO_BUILD_ISOLATION turns the isolation off.
	shell(t, dir, []string{"PIP_PYTHON=" + dir + "/venv", "PIP_NO_INDEX=true", "PIP_NO_CACHE_DIR=true", "PIP_NO_BUILD_ISOLATION=false", "PYTHONPATH=" + backend}, command)
	info := only(t, dir, "venv/lib/*/site-packages/perdure-*.dist-info")
	hasLicence(t, info, "licenses/LICENSE")
	bakes(t, shell(t, dir, nil, "venv/bin/python -I work_queue.py"))
	contains(t, info, shell(t, dir, nil, `venv/bin/python -I -c 'import perdure; print(f"-{perdure.__version__}.dist", end="")'`))
	return strings.TrimSuffix(strings.TrimPrefix(filepath.Base(info), "perdure-"), ".dist-info")
}

// goFromGit follows the manual until Go fetches Perdure from a local repository. It returns the
// variables for further commands, and the manual's go install.
func goFromGit(t *testing.T) (env []string, install string) {
	needDist(t)
	// The module cache keeps its path, so that the build cache serves the other modules. It does not keep this Perdure.
	modules := strings.TrimSpace(run(t, "go", "env", "GOMODCACHE"))
	overlay(t, modules, modules)
	commands := installCommands(t, "program, from Git")
	private, _, _ := strings.Cut(commands[1], " ")
	env = []string{"GIT_CONFIG_GLOBAL=" + t.TempDir() + "/gitconfig", "GOPROXY=file://" + modules + "/cache/download", "GOSUMDB=off", "GOWORK=off"}
	shell(t, t.TempDir(), env, strings.Replace(commands[0], "URL", gitURL(t), 1))
	return append(env, private), commands[1]
}

func TestDistGoInstall(t *testing.T) {
	env, install := goFromGit(t)
	bin := t.TempDir()
	shell(t, bin, append(env, "GOBIN="+bin), install)
	contains(t, run(t, bin+"/perdure", "version"), run(t, "git", "-C", root, "rev-parse", "HEAD")[:12])
	dev(t, bin+"/perdure")
	bakes(t, shell(t, project(t, "go/workqueue/main.go"), env, "go mod init example.com/shop", "go get .", "go run ."))
}

func TestDistWatermill(t *testing.T) {
	env, _ := goFromGit(t)
	const adapter = modulePath + "/integration/watermill"
	dir := shell(t, t.TempDir(), env, "go mod init example.com/shop", "go get "+adapter+"@latest", "go build "+adapter, "go list -m -f {{.Dir}} "+adapter)
	hasLicence(t, strings.TrimSpace(dir), "LICENSE")
}
