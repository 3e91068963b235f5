package fleet

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

const module = "github.com/perdure/perdure"

// Program puts the program perdure into dir, and returns its file. It builds the program from the checkout, with further flags
// of go build. Without flags, it only links to the program that PERDURE_TEST_PROGRAM names, if that is set.
//
// The command go test repeats the last result of a test until a file changes that the test has looked at. It does not see what
// another process reads, so a test would still pass after a panic was put into main. Program therefore looks at all sources.
func Program(ctx context.Context, dir string, flags ...string) (string, error) {
	// A nested module builds with the versions of the main one.
	root, err := goCommand(ctx, "", "list", "-m", "-f", "{{.Dir}}", module)
	if err != nil {
		return "", err
	}
	if err := lookAtSources(ctx, root); err != nil {
		return "", err
	}
	file, err := filepath.Abs(filepath.Join(dir, "perdure"))
	if err != nil {
		return "", err
	}
	given := os.Getenv("PERDURE_TEST_PROGRAM")
	if given == "" || len(flags) > 0 {
		_, err := goCommand(ctx, root, slices.Concat([]string{"build", "-o", file}, flags, []string{"./cmd/perdure"})...)
		return file, err
	}
	if _, err := os.Stat(given); err != nil || !filepath.IsAbs(given) {
		return "", fmt.Errorf("PERDURE_TEST_PROGRAM is %q; give the absolute path of a built perdure, or unset it", given)
	}
	return file, os.Symlink(given, file)
}

// lookAtSources opens go.mod, and the folders and embedded files of all own packages of the program. The cache of
// go test then records the size and the time of each file.
func lookAtSources(ctx context.Context, root string) error {
	const format = `{{if and .Module .Module.Main}}{{println .Dir}}{{range .EmbedFiles}}{{$.Dir}}/{{println .}}{{end}}{{end}}`
	list, err := goCommand(ctx, root, "list", "-deps", "-f", format, "./cmd/perdure")
	if err != nil {
		return err
	}
	for _, name := range append(strings.Split(list, "\n"), filepath.Join(root, "go.mod")) {
		f, err := os.Open(name)
		if err != nil {
			return err
		}
		_ = f.Close() // nothing was written
	}
	return nil
}

func goCommand(ctx context.Context, dir string, args ...string) (string, error) {
	var complaint strings.Builder
	cmd := exec.CommandContext(ctx, "go", args...)
	cmd.Dir, cmd.Stderr = dir, &complaint
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("build perdure, which needs Go and a checkout: go %s: %w\n%s", args[0], err, &complaint)
	}
	return strings.TrimSpace(string(out)), nil
}
