// Package schema implements the versioned schemas of event types. Each is a JSON Schema (2020-12), and versions are
// numbered from 1. An upcast converts the data of an older event to a newer version when it is read. Stored events
// never change.
//
// A Registration is one schema version of a type, with the upcast from the previous version. A Registry holds all
// registrations and depends only on them and their order, so With, Validate and Upcast give the same results on all
// nodes that run the same version of this package.
//
// # Versions
//
// An event is stored with the version against which it was validated. Version 0 means that the event predates the first
// schema of its type. If version 1 has an upcast, it converts these events. Otherwise those that conform to version 1
// are treated as version 1, and the rest are read unchanged unless a later version has an upcast for them.
//
// A client may use an older version, or specify none. Reader converts the events that it reads, and Registry.Choose
// selects the version of the events that it appends.
//
// # Renaming
//
// A registration may rename the type. Its upcast then produces an event of the new type, at the version that was that
// type's latest at registration time, or 0 if it had none. Later versions of the new type apply from there. A renamed
// type accepts no further schemas, and accepts new events only at an older version. If the new name was unused, the
// renaming version describes version 0 of that name, and a client can request it like any other version.
// Both names then have one Registry.Identity, by which the server compares types, and a Reader chooses the name that a
// client sees.
//
// # Validation of registrations
//
// It is not possible to prove that an upcast produces valid data for every input. With rejects:
//
//   - a version that is not the next one, or different content for an existing version;
//   - a schema that is invalid, refers to another document, uses "$dynamicRef" or an older draft, or recurses endlessly
//     on the same value;
//   - a version after the first without an upcast, or an upcast without an example;
//   - an upcast that does not compile, or whose result can never have a "type" that the schema allows;
//   - a downcast that converts an example to data that is invalid under the older version;
//   - an example whose old or new data is invalid, or whose new data is not the result of the upcast;
//   - a rename to a type that was itself renamed.
//
// `cairn schema check` finds other problems by upcasting and validating all events in the log.
//
// A Registry is immutable, and the package is safe for concurrent use.
package schema
