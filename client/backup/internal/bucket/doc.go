// Package bucket keeps the folders of backups in an object store that speaks the protocol of S3.
//
// A file is one object, and appears only when it is whole. The package holds one part of an upload in memory, and
// nothing of a download. Its errors name the cause, and never a secret.
//
// The variables of AWS's own tools give the address and the credentials: see [Open]. The package asks a
// metadata service only if a variable names one.
package bucket
