// Package clustercmd forwards to package health.
package clustercmd

import (
	"context"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/health"
)

// Examine is [health.Examine] in the form that the tests of package httpapi need.
func Examine(ctx context.Context, c *client.Client) (any, error) { return health.Examine(ctx, c) }
