package main

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// versionForm matches the versions that Go, npm, Debian and Python can all express.
var versionForm = regexp.MustCompile(`^(\d+\.\d+\.\d+)(?:-(dev)|-(alpha|beta|rc)\.(\d+))?$`)

// pythonVersion returns a version as PEP 440 spells it.
func pythonVersion(version string) (string, error) {
	m := versionForm.FindStringSubmatch(version)
	switch {
	case m == nil:
		return "", fmt.Errorf("a wheel cannot have the version %q; write it as 1.2.3, with -dev, -alpha.1, -beta.1 or -rc.1 if it is not final", version)
	case m[2] != "":
		return m[1] + ".dev0", nil
	}
	return m[1] + map[string]string{"alpha": "a", "beta": "b", "rc": "rc"}[m[3]] + m[4], nil
}

// wheel builds the package for Python, with the backend that pyproject.toml names.
func (r *release) wheel() (file, error) {
	version, err := pythonVersion(r.name)
	if err != nil {
		return file{}, err
	}
	dir, err := r.copyClient("python", `(?m)^((?:version|__version__) = ")[^"]+`, version, "pyproject.toml", "src/perdure/__init__.py")
	if err != nil {
		return file{}, err
	}
	args := []string{"-m", "pip", "wheel", "--quiet", "--no-deps", "--wheel-dir", dir, dir}
	// With a recent backend on this machine, pip needs no network.
	if _, err := outputIn(dir, nil, "python3", "-c", "import flit_core as f; assert [int(n) for n in f.__version__.split('.')[:2]] >= [3, 11]"); err == nil {
		args = append(args, "--no-index", "--no-build-isolation")
	}
	if _, err := outputIn(dir, []string{fmt.Sprint("SOURCE_DATE_EPOCH=", r.time.Unix())}, "python3", args...); err != nil {
		return file{}, fmt.Errorf("the wheel needs python3 with pip, and either PyPI or an installed flit_core: %w", err)
	}
	name := "perdure-" + version + "-py3-none-any.whl"
	return readFile(filepath.Join(dir, name), name)
}

// npmFile builds the package for TypeScript, with the compiler that package-lock.json pins.
func (r *release) npmFile() (file, error) {
	dir, err := r.copyClient("typescript", `("name": "perdure",\s+"version": ")[^"]+`, r.name, "package.json")
	if err != nil {
		return file{}, err
	}
	// The second command compiles in the script prepack. A user's ignore-scripts would give a package without code.
	// npm records the modes of the compiler's files, so the umask is fixed.
	for _, args := range []string{"ci --include=dev --ignore-scripts --prefer-offline --no-audit --no-fund", "pack --ignore-scripts=false --pack-destination=."} {
		if _, err := outputIn(dir, []string{"npm_config_update_notifier=false"}, "sh", "-c", "umask 022 && npm "+args); err != nil {
			return file{}, fmt.Errorf("the npm file needs npm and its registry: %w", err)
		}
	}
	return readFile(filepath.Join(dir, npmName(r.name)), npmName(r.name))
}

func npmName(version string) string { return "perdure-" + version + ".tgz" }

// copyClient copies the source of a package into the temporary directory, and returns the copy's directory.
// In the copy of each manifest, the version follows the group of the pattern.
func (r *release) copyClient(language, pattern, version string, manifests ...string) (string, error) {
	from := "clients/" + language
	names, err := r.list(from)
	if err != nil {
		return "", err
	}
	var files []file
	stamped, place := 0, regexp.MustCompile(pattern)
	for _, name := range names {
		f, err := readFile(filepath.Join(r.root, name), name)
		if err != nil {
			return "", err
		}
		if slices.Contains(manifests, strings.TrimPrefix(name, from+"/")) && place.Match(f.content) {
			stamped++
			f.content = place.ReplaceAll(f.content, []byte("${1}"+version))
		}
		if name == from+"/README.md" {
			f.content = withoutLinks(name, f.content)
		}
		files = append(files, f)
	}
	if stamped != len(manifests) {
		return "", fmt.Errorf("%s has no version in %s; correct its pattern in tools/release", from, strings.Join(manifests, " or "))
	}
	return filepath.Join(r.work, from), writeFiles(r.work, files)
}

// writeFiles writes files below dir. Their modes do not depend on the umask, because npm records them.
func writeFiles(dir string, files []file) error {
	for _, f := range files {
		path := filepath.Join(dir, f.name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			return err
		}
		if err := os.WriteFile(path, f.content, f.mode()); err != nil {
			return err
		}
		if err := os.Chmod(path, f.mode()); err != nil {
			return err
		}
	}
	return nil
}
