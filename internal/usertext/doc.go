// Package usertext reads text files as users save them, and writes text for people.
//
// [NewReader] and [Decode] return UTF-8 without a byte order mark. The source may be UTF-8, or UTF-16 with a mark.
//
// [Nearest] finds the name that a user has probably mistyped.
//
// [Shown] and [ShownLines] escape characters that a terminal or a browser would not
// display as such. [Harmless] does so for whole output, also JSON.
// [Plain] shortens the text of an error. [Count], [Grouped] and [Bytes] write numbers.
// [ShellQuote] writes a word of a command that the user may copy.
package usertext
