<?php
// A work queue, a topic exchange and a request with php-amqplib. clients_test.go has the expected output.
declare(strict_types=1);

error_reporting(E_ALL & ~E_DEPRECATED); // the library is older than PHP 8.2
require 'PhpAmqpLib/autoload.php';

use PhpAmqpLib\Channel\AMQPChannel;
use PhpAmqpLib\Connection\AMQPStreamConnection;
use PhpAmqpLib\Message\AMQPMessage;

/** Starts a consumer, and returns a function that waits for its next message. */
function consume(AMQPChannel $channel, string $queue, bool $noAck): Closure
{
    $messages = new SplQueue();
    $channel->basic_consume($queue, no_ack: $noAck, callback: $messages->enqueue(...));
    return function () use ($channel, $messages): AMQPMessage {
        while ($messages->isEmpty()) {
            $channel->wait();
        }
        return $messages->dequeue();
    };
}

function work(AMQPChannel $channel, string $queue): array
{
    $channel->queue_declare($queue, durable: true, auto_delete: false);
    $channel->confirm_select();
    foreach (str_split('123456') as $job) {
        $channel->basic_publish(new AMQPMessage($job, ['delivery_mode' => 2]), '', $queue);
    }
    $channel->wait_for_pending_acks();
    $channel->basic_qos(0, 1, false);
    $next = consume($channel, $queue, false);
    $seen = [];
    while (!in_array('6', $seen, true)) {
        $message = $next();
        $seen[] = $message->body . ($message->isRedelivered() ? '*' : '');
        end($seen) === '3' ? $message->nack(true) : $message->ack();
    }
    return $seen;
}

function topic(AMQPChannel $channel, string $exchange): array
{
    $channel->exchange_declare($exchange, 'topic');
    [$queue] = $channel->queue_declare('', exclusive: true);
    foreach (['*.error', 'audit.#'] as $pattern) {
        $channel->queue_bind($queue, $exchange, $pattern);
    }
    foreach (['db.error', 'db.info', 'audit', 'audit.error', 'web.db.error', 'audit.log.end'] as $key) {
        $channel->basic_publish(new AMQPMessage(''), $exchange, $key);
    }
    $next = consume($channel, $queue, true);
    $seen = [];
    while (!in_array('audit.log.end', $seen, true)) {
        $seen[] = $next()->getRoutingKey();
    }
    return $seen;
}

function request(AMQPChannel $caller, AMQPChannel $server, string $queue): array
{
    $server->queue_declare($queue);
    $nextRequest = consume($server, $queue, true);
    [$inbox] = $caller->queue_declare('', exclusive: true);
    $nextReply = consume($caller, $inbox, true);
    $caller->basic_publish(new AMQPMessage('ping', ['reply_to' => $inbox, 'correlation_id' => '7']), '', $queue);
    $asked = $nextRequest();
    $server->basic_publish(new AMQPMessage(strtoupper($asked->body), ['correlation_id' => $asked->get('correlation_id')]), '', $asked->get('reply_to'));
    $reply = $nextReply();
    return [$reply->get('correlation_id'), $reply->body];
}

[, $url, $prefix] = $argv;
['host' => $host, 'port' => $port, 'user' => $user, 'pass' => $password] = parse_url($url);
$connection = new AMQPStreamConnection($host, $port, $user, $password);
$other = new AMQPStreamConnection($host, $port, $user, $password);
echo 'work: ', implode(' ', work($connection->channel(), "$prefix.jobs")), "\n";
echo 'topic: ', implode(' ', topic($connection->channel(), "$prefix.events")), "\n";
echo 'reply: ', implode(' ', request($connection->channel(), $other->channel(), "$prefix.requests")), "\n";
$connection->close();
$other->close();
