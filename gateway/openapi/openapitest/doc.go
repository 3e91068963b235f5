// Package openapitest compares requests and answers with an OpenAPI document. The tests of the HTTP APIs
// give it their traffic, so each of them also tests the document.
//
// This package is not offered to users, and may change in any version.
//
// It is stricter than the document: an answer must not have a key that its schema lacks.
package openapitest
