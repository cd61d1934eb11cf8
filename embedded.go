// Package cairn embeds the files of this repository that 'cairn init' writes. It is in the root because a package can embed
// only the files below it. Applications import cairn/client instead. The files are read-only, and safe for concurrent use.
package cairn

import "embed"

// Starters holds examples/starter. The patterns leave out what tools and editors create there, and go/repository_test.go.
//
//go:embed examples/starter/definitions
//go:embed examples/starter/*/README.md examples/starter/*/.gitignore
//go:embed examples/starter/python/*.py examples/starter/python/requirements.txt
//go:embed examples/starter/typescript/package.json examples/starter/typescript/tsconfig.json
//go:embed examples/starter/typescript/src/*.ts examples/starter/typescript/test/*.ts
//go:embed examples/starter/go/bank.go examples/starter/go/bank_test.go examples/starter/go/main.go examples/starter/go/payout.go
var Starters embed.FS

// GoClient holds the packages client, client/cairntest, client/process and event, the packages of this module that they import,
// and the module's own files. It includes their tests, because a pattern cannot exclude files.
//
//go:embed go.mod go.sum LICENSE
//go:embed client/*.go client/api/*.go client/cairntest/*.go client/process/*.go client/internal/caught/*.go client/internal/testhook/*.go
//go:embed event/*.go event/appendjson/*.go event/frames/*.go
//go:embed feature/process/*.go feature/process/memory/*.go internal/eventtype/*.go internal/pattern/*.go
var GoClient embed.FS
