// Package embedder tests a program that embeds a server. It is a module with a foreign path, so Go keeps it from Perdure's
// internal packages, as it keeps users. Package internal/lint checks that it imports only offered ones.
package embedder
