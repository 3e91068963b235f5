package amqp

func limitOfWork() Definition {
	return Definition{Kind: KindPolicy, Name: "short", Key: "^work", Arguments: map[string]any{"max-length": int64(1)}}
}
