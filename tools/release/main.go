package main

import (
	"crypto/sha256"
	"debug/buildinfo"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
)

const (
	host     = runtime.GOOS + "/" + runtime.GOARCH
	sumsFile = "SHA256SUMS"
)

func main() {
	root := flag.String("root", "..", "directory of the source")
	out := flag.String("out", "../dist", "directory of the results")
	version := flag.String("version", "", "version to stamp in; unless given, the tag of the commit, or else the version in the source")
	program := flag.String("program", "", "a perdure that was built from this source for this machine; it replaces that build, for tests")
	images := flag.Bool("images", false, "write only the container images and the Helm chart")
	flag.Parse()
	if err := run(*root, *out, *version, *program, *images, flag.Args()); err != nil {
		fmt.Fprintln(os.Stderr, "release:", err)
		os.Exit(1)
	}
}

func run(root, out, version, program string, onlyImages bool, targets []string) error {
	s, err := readSource(root, version)
	if err != nil {
		return err
	}
	if err := s.checkTargets(targets); err != nil {
		return err
	}
	if err := s.checkGo(program); err != nil {
		return err
	}
	work, err := os.MkdirTemp("", "perdure-release-")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(work) }() // a remaining directory harms no release
	r := release{source: s, work: work, onlyImages: onlyImages, programs: map[string]string{}}
	if program != "" {
		if r.programs[host], err = filepath.Abs(program); err != nil {
			return err
		}
		r.given = true
		fmt.Fprintln(os.Stderr, "taking", program, "for", host)
	}
	if err := r.describe(); err != nil {
		return err
	}
	if err := prepare(out, r.name); err != nil {
		return err
	}
	var sums strings.Builder
	save := func(results ...file) error {
		for _, f := range results {
			fmt.Fprintf(&sums, "%x  %s\n", sha256.Sum256(f.content), f.name)
		}
		return writeFiles(out, results)
	}
	// These come first, so that a missing tool ends the run before the builds for other targets.
	builds := []func() (file, error){r.chart}
	if !onlyImages {
		builds = append(builds, r.wheel, r.npmFile)
	}
	for _, build := range builds {
		result, err := build()
		if err != nil {
			return err
		}
		if err := save(result); err != nil {
			return err
		}
	}
	for _, target := range slices.Compact(slices.Sorted(slices.Values(targets))) {
		results, err := r.pack(target)
		if err != nil {
			return fmt.Errorf("%s: %w", target, err)
		}
		if err := save(results...); err != nil {
			return err
		}
	}
	fmt.Print(sums.String())
	return writeFiles(out, []file{{name: sumsFile, content: []byte(sums.String())}})
}

// prepare makes out ready for the files of a version. It refuses a directory with another version,
// because the patterns in the manual's commands would match both.
func prepare(out, version string) error {
	if err := os.MkdirAll(out, 0o755); err != nil {
		return err
	}
	names, err := fs.Glob(os.DirFS(out), "*"+npmName("*")) // the npm file and the chart
	if err != nil {
		return err
	}
	for _, name := range names {
		if name != npmName(version) && name != chartName(version) {
			return fmt.Errorf("%s has %s, of another version than %s; move or delete that release, or name another directory with DIST=", out, name, version)
		}
	}
	// Sums of an earlier run must not remain beside the files of a run that fails.
	if err := os.Remove(filepath.Join(out, sumsFile)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// release is one run of the command.
type release struct {
	*source
	work       string            // temporary directory
	programs   map[string]string // path of each program that was built, by target
	given      bool              // the caller has built the program of this machine
	onlyImages bool              // no archives and no packages
	name       string            // version that the program reports
	common     []file            // content of the archives of all targets
}

// program builds the program for a target, once.
func (r *release) program(target string) (string, error) {
	if r.programs[target] == "" {
		fmt.Fprintln(os.Stderr, "building", target)
		path := filepath.Join(r.work, target, programName(target))
		if err := r.build(target, path); err != nil {
			return "", err
		}
		r.programs[target] = path
	}
	return r.programs[target], nil
}

func programName(target string) string {
	if strings.HasPrefix(target, "windows/") {
		return "perdure.exe"
	}
	return "perdure"
}

// pack returns the SBOM and the archive of a target, and for Linux also the Debian package and the image.
func (r *release) pack(target string) ([]file, error) {
	path, err := r.program(target)
	if err != nil {
		return nil, err
	}
	program, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	info, err := buildinfo.ReadFile(path)
	if err != nil {
		return nil, err
	}
	bill, err := sbom(info, program, r.name, r.revision, r.time)
	if err != nil {
		return nil, err
	}
	files, err := r.content(target, info)
	if err != nil {
		return nil, err
	}
	files = append(files, file{name: "bin/" + programName(target), content: program, executable: true}, file{name: sbomFile, content: bill})
	base := "perdure-" + r.name + "-" + strings.ReplaceAll(target, "/", "-")
	arch, linux := strings.CutPrefix(target, "linux/")
	if r.onlyImages {
		if !linux {
			return nil, errors.New("only Linux has an image; remove this target")
		}
		image, err := r.image(base, arch, files)
		return []file{image}, err
	}
	archive, err := archiveOf(base, files, r.time, strings.HasPrefix(target, "windows/"))
	results := []file{{name: base + ".cdx.json", content: bill}, archive}
	if err != nil || !linux {
		return results, err
	}
	debian, err := r.debianPackage(arch, files)
	if err != nil {
		return nil, fmt.Errorf("the Debian package: %w", err)
	}
	image, err := r.image(base, arch, files)
	if err != nil {
		return nil, fmt.Errorf("the image: %w", err)
	}
	return append(results, debian, image), nil
}
