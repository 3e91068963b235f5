//go:build !unix && !windows

package tablelog

import (
	"errors"
	"os"
)

func lock(string) (*os.File, error) { return nil, errors.New("this system cannot lock files") }
