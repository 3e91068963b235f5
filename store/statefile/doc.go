// Package statefile is the format of a saved cluster state. A [Writer] writes it,
// a [Reader] reads it, and [Verify] checks it.
//
// This package is not offered to users, and may change in any version.
//
// It works on an io.Writer and an io.Reader, not on files. It starts no goroutine, and
// its memory does not grow with the messages of a state. It does not trust its input:
// it compares every length with a limit before it uses it, and it limits the memory for
// pending sets in proportion to the size of the file. An [Error] tells where in the file,
// in which section and why something is wrong.
//
// # A state
//
// A state is a sequence of records: stores, durables, their pending sets and
// delivery counts, publisher sessions, batches. Records name stores and durables
// by their position. Stores are in the order of their names, and so are the durables
// of a store; the order of ids and sessions is described at their types. So equal states
// are equal sequences, whatever log they came from, and whatever ids the realm assigned
// to stores and durables.
//
// The state hash is a SHA-256 of "perdure state 1\n", the id of the last session
// and every record, each after the number of its section. Batches are hashed without
// their bytes. The hash is equal on all replicas at one index of the log, in the files that
// they save there, and on the replicas that such a file is loaded into.
// [Tally] computes it.
//
// # Format version 1
//
// Integers of fixed size are little endian, CRC is CRC-32C. A file begins with
//
//	offset  size
//	 0      8     magic: 89 50 44 53 0d 0a 1a 0a ("\x89PDS\r\n\x1a\n")
//	 8      2     version, 1
//	10      2     flags, 0 (reserved: encryption)
//	12      4     CRC of bytes 0 to 11
//
// and continues with blocks. Each can be read separately:
//
//	offset  size
//	 0      1     section
//	 1      1     0: stored as it is, 1: one zstd frame, smaller than the content
//	 2      2     0
//	 4      4     records in the content
//	 8      4     bytes of the content
//	12      4     bytes stored
//	16      4     CRC of the bytes stored
//	20      4     CRC of bytes 0 to 19
//	24            the bytes stored
//
// A block ends with the record that brings its content to 256 KiB. Content has
// at most 4 MiB; of batches 256 KiB and the largest batch, of the manifest
// 32 MiB. Sections ascend:
//
//	1  manifest            one block, JSON: see Manifest
//	2  stores
//	3  durables
//	4  pending sets
//	5  delivery counts
//	6  key values          reserved; the keys of durables are in section 11
//	7  publisher sessions
//	8  batches
//	9  dead letters        reserved
//	10 timers              reserved
//	11 further pages       of stores and durables; see package store
//	255 trailer            stored as it is, 0 records
//
// Pending sets come before batches, so that a reader that passes through the file once
// knows which durables want a batch. The trailer has, 8 bytes each, the number of blocks, of
// records and of bytes of content, the manifest's included; then the SHA-256 of
// every byte of the file before the trailer's header. Nothing follows.
//
// Records are unsigned varints of the shortest form. Texts and bytes follow their
// length:
//
//	store     name, epoch, counter
//	durable   store, name, kind, prefetch, dynamic, matcher, template,
//	          watermark, matched, acked, number of the last attachment,
//	          attachment (number, process, nonce), marks (package durable)
//	pending   durable, runs; of each: gap since the one before, length
//	counts    durable, messages; of each: gap since the one before, deliveries
//	session   id, store, last sequence, attempt (1), closed (0), idle nanoseconds;
//	          of the last min(sequence, 64) outcomes: first id, count,
//	          interested (1) plus decided (2), sum; if decided, which needs
//	          level 3: the code of a refusal, the first ids as bytes
//	batch     store, first id, count, stamp, length, and the batch
//	page      of a durable (1) or store (0), its position, kind, number, content
//
// In a batch, a message that no durable wants may be empty, or have only zeros. From level 1
// on, such a batch is shorter than it was published. Then 0, 0, the number of messages with
// content, and the stored length precede its record. The state hash omits these four.
//
// A reader refuses a section, a member of the manifest or a flag that it does not know,
// and names it in the error. To skip it could lose data that was saved on purpose.
// It reads a file of a later level if it knows all forms in that file. If such a file passes
// its checksums and fails another check of its content, the error is [Newer], and not [Altered].
// testdata/*.state are files of each version. They are never rewritten.
package statefile
