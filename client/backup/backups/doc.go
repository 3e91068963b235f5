// Package backups keeps a series of whole backups in one place: a directory, or a prefix in a bucket. Package
// client/backup writes and reads each of them.
//
// This package is not offered to users, and may change in any version.
//
// # Format
//
// Each backup has a folder of its own:
//
//	000042-20261122T130000Z-5f3a9c01-7be2d410
//
// The parts are a number, the UTC time at which the backup began, a hash of the realm's id, and a random value. After
// the promotion of a site, its number follows the hash, as in 5f3a9c01-p2. The first number is one more than the highest
// in the place. It orders the backups, so no clock does. Equal numbers are ordered by the promotion, and then by the rest
// of the name. The package never changes a folder with another kind of name.
//
// # What is guaranteed
//
// Any number of servers and commands may add backups at once. They need no lock, and may stall or die at any step:
//
//   - No two writers share a folder.
//   - A backup is good only if it has a manifest without gaps, and every listed file with its size. The writer commits
//     the manifest after it has read all files back.
//   - A writer deletes another's unfinished folder, or a good backup, only if that is older than its own backup, and its own
//     is good. So nothing ever deletes from the newest good backup.
//
// A writer deletes finished backups only of its own realm. Servers that start empty found another realm. So they never
// delete the backups of the realm that they replace.
//
// A site that has missed a promotion still has the realm's id. It adds nothing to a place with a backup of the promoted site,
// and deletes none of these.
//
// A slow writer fails if a later one finishes first. Two realms that run at the same time need two places.
package backups
