package amqpapi

import (
	"github.com/perdure/perdure/gateway/apitest"
)

func must[T any](v T, err error) T { return apitest.Must(v, err) }
