// Package route finds the server for a call or a stream of the client, and owns the connections. It knows nothing of messages.
//
//   - A [Router] has a connection to each server. It learns of further servers, of their regions, and of promotions.
//   - [Ask] repeats a call at one server after the other, until one gives a definite answer.
//   - A [Resumable] keeps a stream open. Each [Link] is that stream to one server, with the timers that notice its silence.
//   - [Retries] spaces the tries, and measures the retry duration.
package route
