// Package promises records the public interface of each release: the exported API of the packages client,
// client/process and event, the flags of both commands, the HTTP routes with their parameters, and the exports of the
// Python and TypeScript clients. Its tests allow only additions, and require python3.
//
// To record a release, run: go test . -new VERSION
package promises
