// Package intent infers what the author of a projection meant where the definition does not say: the schema versions of its
// rules, and whether it is a rollback. It serves clients, and folders without an edition.
//
// The analysis is frozen. Released programs depend on its answers, and no refinement can make it complete, because that would
// require deciding whether two programs are equivalent. An edition replaces it with stated versions and a comparison of rows.
// TestGolden compares its answers with those of release 0.10.
//
// It runs before a definition is proposed, so Apply does not depend on it. All functions are safe for concurrent use.
package intent
