//go:build amqp && linux

package amqp

// refused lists the tests that only RabbitMQ passes, with the feature that the door refuses by name. The door must fail them,
// and the failure must name the feature.
var refused = map[string]string{
	"java/ConsumerPriorities.consumerPriorities": "x-priority",
}

// unfit lists the tests that RabbitMQ 4.2.5 does not pass either, with the reason. A run without RabbitMQ leaves them out.
// A run with it gives them one try, and holds the door to each one that RabbitMQ passes.
var unfit = map[string]string{
	"java/DeadLetterExchange.republish":                          "expects that the count of x-death continues after a republish",
	"java/DeadLetterExchange.deadLetterNewRK":                    "expects that a dead letter loses the header CC",
	"java/FrameMax.rejectLargeFramesDuringConnectionNegotiation": "expects a limit of 4,096 bytes before the login",
	"java/Routing.basicReturnTransactional":                      "commits to a deleted queue; RabbitMQ closes the connection",
	"java/Transactions.commitWithDeletedQueue":                   "commits to a deleted queue; RabbitMQ closes the connection",

	"amqp091/TestChannelCounterShouldNotPanicIssue136":     "opens 80,000 channels, which may take longer than the limit",
	"amqp091/TestConnection_Close_WhenMemoryAlarmIsActive": "needs rabbitmqctl",

	confirming + "TestMessageCtx":                       "publishes with a cancelled context, which the adapter refuses",
	confirming + "TestNewSubscriberReceivesOldMessages": "skips itself",
	confirming + "TestReconnect":                        "skips itself",
	queueing + "TestMessageCtx":                         "publishes with a cancelled context, which the adapter refuses",
	queueing + "TestNewSubscriberReceivesOldMessages":   "skips itself",
	queueing + "TestReconnect":                          "skips itself",
	queueing + "TestConsumerGroups":                     "skips itself",
}

// The two modes of Watermill's suite.
const confirming, queueing = "watermill/TestPublishSubscribe_pubsub_delivery_confirmation/", "watermill/TestPublishSubscribe_queue/"
