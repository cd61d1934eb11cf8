// Package documents has only tests. They check the links, paths and test names in the documents and comments of the whole repository.
//
// These tests list the top directory, so Go repeats them whenever git touches its files. They therefore must not share a package
// with slow tests.
package documents
