// Package tablelog keeps the log of a live table in a directory.
//
// A reader gets a prefix of the appended frames, never a damaged frame. A frame survives a power
// loss after Append has returned. The package does not check that the frames fit a store.
//
// # Files
//
//	lock                empty; the process that uses the directory has locked it
//	durable             the name of the table's durable, and a line feed
//	table.log           the log
//	table.log.rejected  the last log that the table could not use
//	*.new               a file that is being written; a rename completes it
//
// # Format of the log
//
// The file begins with the 16 bytes "perdure table 1\n". Records follow. Integers are little-endian.
//
//	offset  bytes  content
//	0       4      n, the length of the frame
//	4       4      CRC-32C of the bytes 0 to 3 and of the frame
//	8       n      a Frame of api/table/v1/table.proto
//
// The first frames are one snapshot, from begin to end. Each later frame has changes, and the
// position after them. So every prefix that includes the snapshot is an earlier state of the table.
// Reading ends at the first record that is incomplete or has a wrong checksum.
//
// A process never appends to the file of an earlier process. It starts a new file with a snapshot,
// as compaction does.
package tablelog
