// Package clienterr has the errors of the client, and translates those of the protocol.
//
// It lies below the packages client, admin and route, which all make such errors. Users know its types by their aliases in package client.
package clienterr
